package containerd

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// Connecting would start the built-in daemon, which the caller of Close may have stopped.
func TestClosedDriverDoesNotReconnect(t *testing.T) {
	d := embeddedHost(t).driver(t, "closed")
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	if _, err := d.List(t.Context()); !errors.Is(err, runtime.ErrUnavailable) {
		t.Errorf("got the error %v, want %v", err, runtime.ErrUnavailable)
	}
	if d.conn.current() != nil {
		t.Error("the driver has connected again")
	}
}
