package agent

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

func TestPassiveAgentContactsNoFormerAddress(t *testing.T) {
	c := st.New(t, st.Passive)
	c.Node("a").PublicAddress = "192.0.2.1"

	a := openWithRole(t, "server")
	a.cfg.Client.Servers = []string{"10.0.0.3:4647"}
	a.peerTLS.setKeys(new(trust.Member))
	a.members.public = a.members.gossip
	defer func() { a.members.public = nil }()

	store, path := a.server.Store(), a.self.dir.Path(membersFile)
	var file bytes.Buffer
	if err := errors.Join(c.Snapshot().Save(&file), store.Restore(&file)); err != nil {
		t.Fatal(err)
	}

	for _, active := range []bool{false, true} {
		former := savedMembers{Members: []string{"10.0.0.2:4648"}}
		a.sites.known.Store(&savedSite{Seeds: former.Members, Servers: []string{"10.0.0.2:4647"}})
		err := errors.Join(writeMembers(path, former), a.forgetFormerMembers(store.Snapshot()))
		saved, readErr := readMembers(path)
		if err != nil || readErr != nil {
			t.Fatal(err, readErr)
		}

		for what, got := range map[string]bool{
			"retry_join":     slices.Contains(a.retryJoin(), "10.0.0.2"),
			"a public node":  len(a.publicContacts()) > 0,
			"client.servers": slices.Contains(a.serverAddrs(), "10.0.0.3:4647"),
			"saved servers":  slices.Contains(a.serverAddrs(), "10.0.0.2:4647"),
			"saved seeds":    len(a.siteSeeds()) > 0,
			"saved members":  len(saved.Members) > 0,
		} {
			if got != active {
				t.Errorf("active %t: it contacts %s: %t", active, what, got)
			}
		}
		store.ApplyCommand(store.Snapshot().Index()+1, st.Term, state.ActivateCluster{})
	}
}
