package site

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdmit(t *testing.T) {
	public := Agent{Location: Location{PublicAddress: "203.0.113.7"}, Name: "s1", Server: true}
	private := Agent{Location: Location{Site: "aws"}, Name: "s2", Server: true}
	worker := Agent{Name: "w1"}
	home := Agent{Location: Location{Site: "house"}, Name: "h1"}

	for _, tc := range []struct {
		candidate Agent
		others    []Agent
		want      string
	}{
		{private, nil, "<nil>"},
		{home, []Agent{public}, "<nil>"},
		{public, []Agent{worker}, "<nil>"},
		{worker, []Agent{public}, "<nil>"},
		{home, []Agent{private}, "restart s2 with --public-address, or use --site aws"},
		{private, []Agent{public}, "s2 needs --public-address"},
	} {
		if got := fmt.Sprint(Admit(tc.candidate, tc.others)); !strings.Contains(got, tc.want) {
			t.Errorf("%s with %v: got %q, want %q", tc.candidate.Name, tc.others, got, tc.want)
		}
	}
}

func TestDescribe(t *testing.T) {
	for addr, want := range map[string]string{
		"192-168-1-50.aws-eu.0b1c-2d.invalid:4647": "192.168.1.50:4647 in site aws-eu",
		"192-168-1-50.office.invalid:4647":         "192-168-1-50.office.invalid:4647",
		"192.168.1.50:4647":                        "192.168.1.50:4647",
	} {
		if got := Describe(addr); got != want {
			t.Errorf("Describe(%q) = %q, want %q", addr, got, want)
		}
		if a, ok := ParseAddress(addr); ok && a.String() != addr {
			t.Errorf("%q is formatted as %q", addr, a)
		}
	}
}
