package limit

import (
	"context"
	"testing"
)

func TestClient(t *testing.T) {
	for remote, want := range map[string]string{
		"192.0.2.1:80": "192.0.2.1", "[::ffff:192.0.2.1]:80": "192.0.2.1", "@": "",
		"[2001:db8::1:2]:80": "2001:db8::/64", "[fe80::1%eth0]:80": "fe80::/64",
	} {
		if got := Client(remote); got != want {
			t.Errorf("%s: got %q, want %q", remote, got, want)
		}
	}
}

func TestCounter(t *testing.T) {
	var c Counter[string]
	if !c.Acquire("a", 1) || c.Acquire("a", 1) || !c.Acquire("b", 1) || !c.Acquire("b", 0) {
		t.Fatalf("wrong admissions: %v", c.inUse)
	}
	for _, key := range []string{"a", "b", "b"} {
		c.Release(key)
	}
	if len(c.inUse) != 0 {
		t.Errorf("still in use: %v", c.inUse)
	}
}

func TestQueue(t *testing.T) {
	var q Queue[string]
	releaseA, err := q.Acquire(t.Context(), "a", 1)
	if err != nil {
		t.Fatal(err)
	}
	releaseB, err := q.Acquire(t.Context(), "b", 1)
	if err != nil {
		t.Fatal(err)
	}
	done, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := q.Acquire(done, "a", 1); err == nil {
		t.Error("acquired key a twice")
	}
	releaseA()
	releaseB()
	if len(q.keys) != 0 {
		t.Errorf("still in use: %v", q.keys)
	}
}
