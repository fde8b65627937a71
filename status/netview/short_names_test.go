package netview

import (
	"strings"
	"testing"
)

func TestMayBePublic(t *testing.T) {
	for want, names := range map[bool]string{
		true: "example.com a.b.SHOP db.prod a.co.uk a.co.za a.co.ck a.com.np a.xn--p1ai a.xn--new a.internal " +
			"1.in-addr.arpa a.cluster.local",
		false: "com db.staging db.default 0.db db.test db.pr-1 com.staging",
	} {
		for name := range strings.FieldsSeq(names) {
			if got := MayBePublic(name); got != want {
				t.Errorf("%s: got %t, want %t", name, got, want)
			}
		}
	}
}
