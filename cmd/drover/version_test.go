package main

import (
	"net"
	"testing"
)

// TestVersionWithoutCluster checks that `version` ignores a cluster that it cannot use.
func TestVersionWithoutCluster(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	for _, flag := range []string{
		"--client", "--token=invalid", "--context=missing", "--address=ftp://", "--address=" + h.unusedURL(),
		"--address=" + silent.Addr().String(),
	} {
		if x := h.run("version", flag); x.code != 0 || x.all() != "Drover dev\n" {
			t.Errorf("%s: exit %d\n%s", flag, x.code, x.all())
		}
	}
}
