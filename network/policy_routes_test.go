package network

import (
	"strings"
	"testing"
)

func TestPolicyRoutesAreReported(t *testing.T) {
	m := lan(t, 1500, 1500)[0]
	m.serve(t, Pod{AllocID: "web", Slot: 5})
	m.shell(t, "ip link add vpn0 type veth peer name vpn1; ip link set vpn1 up; ip link set vpn0 up")

	const fix = "ip rule add to 10.64.0.0/10 lookup main pref 1"
	for _, step := range []struct {
		script, want string
		down         bool
	}{
		{"ip route add 10.0.0.0/8 dev vpn0 table 52", "", false},
		{"ip rule add pref 5270 lookup 52", "10.0.0.0/8 via link vpn0 in table 52; run `" + fix + "`", true},
		{fix, "", false},
		{"ip rule del pref 1; ip route flush table 52; ip route add default dev vpn0 table 52", "0.0.0.0/0 via", true},
		{"ip rule add pref 100 lookup main suppress_prefixlength 0", "", false}, // as wg-quick does
		{"ip rule del pref 100; ip rule del pref 5270; ip rule add pref 5270 from 172.31.0.1 lookup 52", "vpn0", true},
		{"ip route flush table 52; ip route add 10.64.4.0/24 dev vpn0 table 52", "10.64.4.0/24 via link vpn0", false},
		{"ip route flush table 52; ip rule add pref 10 to 10.0.0.0/8 prohibit", "prohibit", true},
		{"ip rule del pref 10", "", false},
	} {
		m.shell(t, step.script)
		m.inspections(t, 1)

		c := m.Condition()
		if !strings.Contains(c.Fault, step.want) || (c.Fault == "") != (step.want == "") || c.Down != step.down {
			t.Errorf("after %s, the condition is %+v", step.script, c)
		}
	}
}
