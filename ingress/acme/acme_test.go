package acme

import "testing"

func TestIsPublic(t *testing.T) {
	for host, want := range map[string]bool{
		"shop.example.com": false, "example.org": false, "web": false, "nas.home.arpa": false, "a.test": false,
		"my-example.com": true, "a.contest": true,
	} {
		if isPublic(host) != want {
			t.Errorf("%s: want %v", host, want)
		}
	}
}
