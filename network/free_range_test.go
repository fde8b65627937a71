package network

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFreeRangeAvoidsDocker(t *testing.T) {
	m := lan(t, 1500)[0]
	file := filepath.Join(t.TempDir(), "daemon.json")
	for _, step := range []struct{ script, docker, want string }{
		{"true", `not JSON`, "10.64.0.0/10"},
		{"true", `{"default-address-pools": [{"base": "10.100.0.0/16", "size": 24}]}`, "10.192.0.0/10"},
		{"true", `{"bip": "10.200.0.1/24", "default-address-pools": [{"base": "10.64.0.0/12"}]}`, "198.18.0.0/15"},
		{"ip route add 10.0.0.0/9 dev eth0 table 52", `{}`, "10.192.0.0/10"},
		{"ip route add 10.0.0.0/8 dev eth0", `{}`, "198.18.0.0/15"},
		{"ip route add 198.18.0.0/24 dev eth0", `{}`, "10.192.0.0/10"},
	} {
		m.shell(t, step.script)
		m.in(t, func() error {
			err := os.WriteFile(file, []byte(step.docker), 0o600)
			if got := freeRange(false, slices.Concat(dockerPools(file), policyRouted())); got != step.want {
				t.Errorf("after %s, with %s: got %s, want %s", step.script, step.docker, got, step.want)
			}
			return err
		})
	}
}
