package entrypoint

import "testing"

func TestLikelyPort(t *testing.T) {
	for name, want := range map[string]int{"postgres-db": 5432, "git-ssh": 2222, "minecraft": 25565,
		"minecraft_rcon":   0,
		"websecure_public": 443, "web-secure-internal": 443, "tcp8080": 8080, "port-25": 25, "web2": 0, "lan": 0} {
		if got := LikelyPort(name); got != want {
			t.Errorf("LikelyPort(%q) = %d, want %d", name, got, want)
		}
	}
}

func TestClassDoesNotAllocate(t *testing.T) {
	var class string
	if allocs := testing.AllocsPerRun(10, func() { class = Class(HTTPS) }); allocs > 0 || class != HTTPS {
		t.Errorf("got %q with %v allocations, want %q with none", class, allocs, HTTPS)
	}
}
