package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOwnsForwarding(t *testing.T) {
	dir, root := t.TempDir(), t.TempDir()
	for _, step := range []struct {
		file, text string
		owns       bool
	}{
		{filepath.Join(dir, forwardingLinksFile), "eth0\neth1", false},
		{filepath.Join(dir, forwardingMarker), "another-boot 1\n", false},
		{filepath.Join(dir, forwardingMarker), readValue(bootIDFile) + " 1\n", true},
		{filepath.Join(root, "etc/sysctl.d/99-vpn.conf"), "net.ipv4.ip_forward = 1\n", false},
	} {
		err := errors.Join(os.MkdirAll(filepath.Dir(step.file), 0o700),
			os.WriteFile(step.file, []byte(step.text), 0o600))
		if err != nil {
			t.Fatal(err)
		}

		links, owns := ownsForwarding(dir, root)
		if owns != step.owns || (owns && !slices.Equal(links, []string{"eth0", "eth1"})) {
			t.Errorf("after %q: got %v, %t", step.text, links, owns)
		}
	}
}
