package gocronlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"
)

func (f *fleet) killAll() {
	for i := range f.nodes.Len() {
		f.nodes.At(i).Kill()
	}
}

func TestARunOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 02:59:55")
		for range 3 {
			f.start(gocron.CronJob("0 3 * * *", false), host{})
		}
		f.killAll()
		for i := range f.nodes.Len() {
			f.nodes.At(i).Start()
		}
		runs, trouble := f.after(time.Hour)
		require.Equal(t, []string{"01-02 03:00:12"}, runs)
		require.Empty(t, trouble)
		require.Equal(t, at("01-02 03:00:00"), f.records()[0].Tick.UTC())
	})
}

func TestShutdownEndsTheWaitForAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 02:59:55")
		s := f.start(gocron.CronJob("0 3 * * *", false), host{})
		f.killAll()
		time.Sleep(10 * time.Second)
		began := time.Now()
		require.NoError(t, s.Shutdown())
		require.Less(t, time.Since(began), time.Second)
		runs, trouble := f.after(time.Hour)
		require.Empty(t, runs)
		require.Empty(t, trouble)
	})
}
