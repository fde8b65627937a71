package machineid

import (
	"strings"
	"testing"
)

func TestDifference(t *testing.T) {
	const random, burnedIn = "02:00:00:00:00:01", "b8:27:eb:00:00:01"
	for _, tt := range []struct{ mac, hardware, changes, want string }{
		{burnedIn, "h", "address hostname", ""},
		{burnedIn, "h", "id", ""},
		{burnedIn, "h", "card address", ""},
		{burnedIn, "", "card", ""},
		{random, "", "card address", ""},
		{random, "h", "hardware", "system UUID"},
		{random, "", "id address", "machine ID"},
		{random, "", "id card", "machine ID"},
		{random, "", "card address hostname", "MAC address"},
		{burnedIn, "", "card address", "MAC address"},
	} {
		old := Machine{ID: "i", Hardware: tt.hardware, Hostname: "n", BootID: "1", PeerAddr: "a", MAC: tt.mac}
		m := old
		m.BootID, m.MACs = "2", []string{tt.mac}
		fields := map[string]*string{
			"address": &m.PeerAddr, "hostname": &m.Hostname, "id": &m.ID, "card": &m.MACs[0], "hardware": &m.Hardware,
		}
		for name := range strings.FieldsSeq(tt.changes) {
			*fields[name] = "other"
		}

		if got := m.Difference(old); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
