package agent

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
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
			"as a copy":      slices.Contains(a.savedServers(), "10.0.0.3:4647"),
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

func TestPassiveAgentHasNoConnectionToASurvivor(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		network := simnet.New(simnet.Options{})
		defer time.Sleep(time.Minute) // for gossip to end
		defer network.Close()

		cfg := config.Default()
		cfg.Name, cfg.DataDir = "c", t.TempDir()
		cfg.BindAddr, cfg.Insecure = "10.0.0.1", true
		cfg.Server.Enabled, cfg.Client.Enabled, cfg.Server.BootstrapExpect = true, false, 1
		dir, err := OpenDataDir(cfg.DataDir)
		must(err)
		must(dir.Close())

		c := st.New(t, st.Passive, st.Row(&state.Keyring{}))
		c.Node("a").HostIP = "10.0.0.2"
		must(server.Refound(cfg.DataDir, c.Snapshot(), state.TrustedNode{NodeID: "c"}, "10.0.0.1:4647"))
		a, err := prepare(cfg, Options{Network: network.Host(cfg.BindAddr), Drivers: map[string]runtime.Driver{}})
		must(err)
		defer a.Close()

		pipe, _ := net.Pipe()
		early := &inboundConn{peekedConn: &peekedConn{Conn: pipe}, owner: a.peerTLS}
		early.claimed.NodeID, a.peerTLS.inbound[early] = "a", struct{}{}
		must(a.open(t.Context()))
		if len(a.peerTLS.inbound) > 0 {
			t.Error("a connection from before the state was open remains")
		}

		survivor, err := network.Host("10.0.0.2").GossipTransport("10.0.0.2:4648")
		must(err)
		defer func() { must(survivor.Shutdown()) }()

		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { _ = a.members.rejoin(ctx) })

		for _, active := range []bool{false, true} {
			var stream net.Conn
			select {
			case stream = <-survivor.StreamCh():
			case <-time.After(3 * rejoinInterval):
			}
			if contacted := stream != nil; contacted != active {
				t.Errorf("active %t: the survivor is contacted: %t", active, contacted)
			}

			store := a.server.Store()
			store.ApplyCommand(store.Snapshot().Index()+1, st.Term, state.ActivateCluster{})
		}
	})
}

func TestPassiveWorkerIgnoresConfiguredServers(t *testing.T) {
	a := &Agent{peerTLS: newPeerTLS(new(trust.Member))}
	for _, passive := range []bool{true, false} {
		applyKeys(a.peerTLS.keys(), &api.MemberKeys{Passive: passive})
		if got := a.usesConfiguredServers(); got == passive {
			t.Errorf("passive %t: it uses them: %t", passive, got)
		}
	}
}
