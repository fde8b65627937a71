package main

import "testing"

// TestVersionWithoutCluster checks that `version` ignores a cluster that it cannot use.
func TestVersionWithoutCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t)
		silent := listen(t)

		for _, flag := range []string{
			"--client", "--token=invalid", "--context=missing", "--address=ftp://", "--address=" + h.unusedURL(),
			"--address=" + silent.Addr().String(),
		} {
			if x := h.run("version", flag); x.code != 0 || x.all() != "Drover dev\n" {
				t.Errorf("%s: exit %d\n%s", flag, x.code, x.all())
			}
		}
	})
}
