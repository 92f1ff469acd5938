package gocronlock

import (
	"fmt"
	"reflect"
	"time"
)

// gocron's options are opaque, and nothing shows or changes a job's task. So [Scheduler] adds an option of its own
// after the caller's, which looks at the private fields that they have set. This file is all that knows how.

// schedulerOption returns a [gocron.SchedulerOption] that calls f. S is gocron's private type, which Go infers from O.
func schedulerOption[O ~func(*S) error, S any](f func(*private) error) O {
	return func(s *S) error { return f(&private{value: reflect.ValueOf(s)}) }
}

// jobOption is schedulerOption for a [gocron.JobOption].
func jobOption[O ~func(*J, time.Time) error, J any](f func(*private) error) O {
	return func(j *J, _ time.Time) error { return f(&private{value: reflect.ValueOf(j)}) }
}

// private is a pointer to one of gocron's structs.
type private struct {
	value reflect.Value
	err   error // set if a field was not found, as in a version of gocron that has renamed it
}

// field returns a pointer to the field at the end of path. If a pointer on the way is nil, or the field is not found,
// it points to a new zero value.
func field[T any](p *private, path ...string) *T {
	v := p.value
	for _, name := range path {
		v = reflect.Indirect(v)
		if !v.IsValid() {
			return new(T)
		}
		if v.Kind() != reflect.Struct || !v.FieldByName(name).IsValid() {
			return missing[T](p, path)
		}
		v = v.FieldByName(name)
	}

	if v.Type() != reflect.TypeFor[T]() {
		return missing[T](p, path)
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(*T)
}

func missing[T any](p *private, path []string) *T {
	p.err = fmt.Errorf("gocronlock: this version of gocron has no field %v; upgrade gocronlock, or use the version of gocron in its go.mod", path)
	return new(T)
}
