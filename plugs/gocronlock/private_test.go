package gocronlock

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestField_ReportsWhatAnotherVersionHasChanged(t *testing.T) {
	type inner struct{ mode int }
	for name, path := range map[string][]string{"its name": {"limit"}, "its type": {"name"}, "a struct on its way": {"name", "mode"}} {
		p := &private{value: reflect.ValueOf(&struct {
			name string
			exec inner
		}{"job", inner{1}})}
		require.Equal(t, 1, *field[int](p, "exec", "mode"))
		require.NoError(t, p.err)

		field[int](p, path...)
		require.ErrorContains(t, p.err, "this version of gocron", name)
	}
}
