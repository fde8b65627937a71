package config

import (
	"strings"
	"testing"
)

func TestJoinAddr(t *testing.T) {
	for addr, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:4648", "10.0.0.1:5": "10.0.0.1:5",
		"fd06::1": "[fd06::1]:4648", "[fd06::1]": "[fd06::1]:4648",
		"[fd06::1]:5": "[fd06::1]:5", "fe80::1%eth0": "[fe80::1%eth0]:4648",
		"server-1.example": "server-1.example:4648",
		"bücher.example:5": "bücher.example:5", "[fd06::1:4648]": "[fd06::1:4648]:4648", "localhost": "localhost:4648",
		"10.0.0.1,10.0.0.2":   `is more than one address: write ["10.0.0.1", "10.0.0.2"]`,
		"10.0.0.1 10.0.0.2":   "is more than one address",
		"fd06::1:4648":        `needs brackets around the IPv6 address: write "[fd06::1]:4648"`,
		"fd06::1:4647":        `write "[fd06::1]:4647"`,
		"fd06::1:22082":       `write "[fd06::1]:22082"`,
		"http://10.0.0.1:46/": `is a URL: write "10.0.0.1"`,
		"http://[fd06::1]/":   `is a URL: write "fd06::1"`, "http://": "is a URL: expected an address such as",
		" 10.0.0.1\n":      `contains extra characters: write "10.0.0.1"`,
		"provider=aws x=y": "cloud auto-join is not supported",
		"10.0.0.300":       "expected an address such as", "10.0.0.1/24": "expected an address", "10.0.0.1:": "no port",
		"10.0.0.1:x": "no port", "10.0.0.1:70000": "no port", ":4648": "expected an address", "": "expected an address",
		" ":       "expected an address",
		"0.0.0.0": "is a wildcard address", "[::]:4648": "is a wildcard address",
		"{{ GetPrivateIP }}": "templates are not",
	} {
		got, err := JoinAddr(addr, 4648)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || err == nil && got != want {
			t.Errorf("%q: got %s, want %s", addr, got, want)
		}
	}
}
