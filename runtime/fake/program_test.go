package fake

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// recorder is a Program that records its calls.
type recorder []string

func (r *recorder) Signal(sig syscall.Signal) { *r = append(*r, fmt.Sprint("signal ", int(sig))) }
func (r *recorder) Close()                    { *r = append(*r, "close") }

func TestProgramFollowsItsTask(t *testing.T) {
	spec := runtime.TaskSpec{ID: runtime.TaskID{AllocID: "a", Task: "t"}}
	for name, end := range map[string]func(*Driver) error{
		"signal": func(d *Driver) error { return d.Signal(t.Context(), spec.ID, syscall.SIGTERM) },
		"remove": func(d *Driver) error { return d.Remove(t.Context(), spec.ID) },
		"reboot": func(d *Driver) error { d.m.Reboot(); return nil },
	} {
		var calls recorder
		d := New(NewMachine())
		d.m.Launch(func(runtime.TaskSpec) (Program, error) { return &calls, nil })
		_, err := d.Start(t.Context(), spec)
		err = errors.Join(err, d.Signal(t.Context(), spec.ID, syscall.SIGHUP), end(d), d.Remove(t.Context(), spec.ID))
		if want := (recorder{"signal 1", "close"}); err != nil || !slices.Equal(calls, want) {
			t.Errorf("%s: got %q, %v, want %q", name, calls, err, want)
		}
	}
}

func TestTaskWithoutProgramExits(t *testing.T) {
	spec := runtime.TaskSpec{ID: runtime.TaskID{AllocID: "a", Task: "t"}}
	for code, result := range []error{nil, errors.New("crash")} {
		d := New(NewMachine())
		d.m.Launch(func(runtime.TaskSpec) (Program, error) { return nil, result })
		if _, err := d.Start(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		if exit, err := d.Wait(t.Context(), spec.ID); err != nil || exit.Code != code {
			t.Errorf("got %+v, %v, want exit code %d", exit, err, code)
		}
	}
}
