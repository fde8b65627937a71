package images

import (
	"errors"
	"testing"
)

func TestExitingShimIsNoFailureOfTheTask(t *testing.T) {
	for text, want := range map[string]bool{
		"failed to create shim task: ttrpc: closed":                          true,
		"failed to start shim: failed to create TTRPC connection: dial unix": true,
		"failed to create shim task: OCI runtime create failed":              false,
	} {
		if got := IsDaemonUnavailable(errors.New(text)); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}
