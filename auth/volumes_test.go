package auth

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func mountPolicy(volume, access string) *state.ACLPolicy {
	return &state.ACLPolicy{HostVolumes: []state.HostVolumeRule{{Name: volume, Access: access}}}
}

func TestMount(t *testing.T) {
	type result struct{ allowed, granted bool }
	granted, unlisted, denied := result{true, true}, result{true, false}, result{}
	write, read := state.VolumeUse{Name: "db"}, state.VolumeUse{Name: "db", ReadOnly: true}
	dynamic := state.VolumeUse{Name: "db-*-data", Dynamic: true}

	for _, tt := range []struct {
		rules string
		use   state.VolumeUse
		want  result
	}{
		{"db=write", write, granted},
		{"db=read", read, granted},
		{"db=read", write, denied},
		{"db=deny", read, denied},
		{"other=write", write, unlisted},
		{"other*=deny", write, unlisted},

		{"db=read db=write", write, granted},
		{"db=write db=deny", write, denied},
		{"db=deny db=write", write, denied},
		{"*=write db=deny", write, denied},
		{"*=deny db=write", write, granted},

		{"db-*=write", dynamic, granted},
		{"db-1-data=write", dynamic, unlisted},
		{"db-1-data=read", dynamic, denied},
		{"*=write db-1-data=deny", dynamic, denied},
		{"db-1*=deny", dynamic, denied},
		{"*1-data=deny", dynamic, denied},
		{"db-1-logs=deny web-*=deny *-logs=deny", dynamic, unlisted},
	} {
		var policies []*state.ACLPolicy
		for rule := range strings.FieldsSeq(tt.rules) {
			volume, access, _ := strings.Cut(rule, "=")
			policies = append(policies, mountPolicy(volume, access))
		}

		var got result
		got.allowed, got.granted = rights(policies...).Mount(tt.use)
		if got != tt.want {
			t.Errorf("%s, %+v: got %+v, want %+v", tt.rules, tt.use, got, tt.want)
		}
	}
}

func TestVolumeWriteAccess(t *testing.T) {
	block := func(access string) *state.ACLPolicy { return &state.ACLPolicy{Volume: access} }
	for name, tt := range map[string]struct {
		rights      *Rights
		inShop, all bool
	}{
		"management":                   {AllRights(), true, true},
		"write block":                  {rights(block("write")), true, true},
		"read block":                   {rights(block("read")), false, false},
		"block and all namespaces":     {rights(block("write"), namespacePolicy("*", "read")), true, true},
		"block and the namespace":      {rights(block("write"), namespacePolicy("shop", "read")), true, false},
		"block and another namespace":  {rights(block("write"), namespacePolicy("bank", "read")), false, false},
		"block and a denied namespace": {rights(block("write"), namespacePolicy("shop", "deny")), false, false},
		"writes all namespaces":        {rights(namespacePolicy("*", "write")), true, false},
		"reads all namespaces":         {rights(namespacePolicy("*", "read")), false, false},
		"deny block":                   {rights(block("deny"), namespacePolicy("*", "write")), false, false},
	} {
		inShop, all := tt.rights.Allows(api.CapVolumeWrite, "shop"), tt.rights.ManagesVolumes()
		if inShop != tt.inShop || all != tt.all {
			t.Errorf("%s: got %t in the namespace and %t for all volumes", name, inShop, all)
		}
	}

	if rights(namespacePolicy("*", "write")).Allows(api.CapVolumeWrite, "") {
		t.Error("a namespace rule covers the volumes that have no namespace")
	}
	if rights(namespacePolicy("shop", "", "read-logs")).Allows(api.CapVolumeRead, "shop") {
		t.Error("an unrelated capability allows reading volumes")
	}
}
