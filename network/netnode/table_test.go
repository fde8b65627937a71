package netnode

import (
	"compress/flate"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

func noClusterID() string { return "" }

// TestEmptyResponseSetsNoTable covers a server that has just started and sends no table to a node that has no cached
// one. The pod network is already open then and must not be given a nil table.
func TestEmptyResponseSetsNoTable(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	servers := func() []string { return []string{server.Listener.Addr().String()} }
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	to, err := peers.New(dial, dial, "n", servers)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	table := OpenTable(TableConfig{
		NodeID: "n", ClusterID: noClusterID, Servers: servers, Peers: to,
		Period: func() time.Duration { return time.Minute },
		Set:    func(now *state.NetTable) { t.Errorf("Set was called with table %v", now) },
	})
	if err := table.poll(t.Context()); err != nil {
		t.Fatal(err)
	}
	if table.Heard().IsZero() {
		t.Error("Heard is zero, so the next poll would not block")
	}
}

// simulatedTable returns a table with one server on a simulated network.
func simulatedTable(t *testing.T, serve http.HandlerFunc) *Table {
	network := simnet.New(simnet.Options{})
	t.Cleanup(func() { network.Close() })
	host := network.Host("10.0.0.1")
	listener, err := host.Listen(t.Context(), "10.0.0.1:4647")
	if err != nil {
		t.Fatal(err)
	}

	server := &http.Server{Handler: serve}
	t.Cleanup(func() { _ = server.Close() })
	go server.Serve(listener) // ends with Close

	servers := func() []string { return []string{listener.Addr().String()} }
	to, err := peers.New(host.Dial, host.Dial, "n", servers)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(to.Close)

	return OpenTable(TableConfig{
		NodeID: "n", ClusterID: noClusterID, Servers: servers, Peers: to, Logger: hclog.NewNullLogger(),
		Period: func() time.Duration { return time.Minute }, Set: func(*state.NetTable) {},
		File: filepath.Join(t.TempDir(), "table"),
	})
}

func TestTableRetryDelays(t *testing.T) {
	const ms = time.Millisecond
	steps := []struct {
		code  string        // of the response; "" is a success
		delay time.Duration // until the next poll
	}{
		{api.CodeInternal, 200 * ms}, {api.CodeInternal, 400 * ms}, {api.CodeInternal, 800 * ms},
		{api.CodeInternal, time.Second}, {"", 0},
		{api.CodeInternal, 200 * ms}, {"", 0},
	}
	simtime.Test(t, func(t *testing.T) {
		codes := make(chan string)
		defer close(codes)
		table := simulatedTable(t, func(w http.ResponseWriter, _ *http.Request) {
			if e := api.NewError(<-codes, "", "failed"); e.Code != "" {
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(e.Status())
				_ = json.NewEncoder(w).Encode(e)
			}
		})
		go table.Run(t.Context()) // ends with the test

		for i, step := range steps {
			start := time.Now()
			codes <- step.code
			if got := time.Since(start).Round(100 * ms); i > 0 && got != steps[i-1].delay {
				t.Errorf("poll %d came after %v, want %v", i, got, steps[i-1].delay)
			}
		}
	})
}

func TestDeadNodesAreCountedPerSite(t *testing.T) {
	for _, c := range []struct {
		sites, unreachable string // the nodes are a, b, c and so on, and a decides
		previous, want     []int
	}{
		{",", "b", nil, nil},
		{",,", "b", nil, []int{2}},
		{"home,home", "b", nil, []int{2}},
		{"home,home,office", "bc", nil, []int{2}},
		{"home,home,home,,,,,,", "bc", []int{3}, []int{3}},
	} {
		table, unreachable := &state.NetTable{}, map[string]bool{}
		for i, site := range strings.Split(c.sites, ",") {
			id := string(rune('a' + i))
			table.Nodes = append(table.Nodes, state.NetNode{Number: i + 1, ID: id, Site: site})
			unreachable[id] = strings.Contains(c.unreachable, id)
		}

		if got := deadNodes(table.SeenFrom(1), unreachable, nil, c.previous); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// After an upgrade, a node requests the whole table, possibly from a server that is still replaying its log.
func TestUpgradedNodeRefusesAnOlderTable(t *testing.T) {
	var servers []string
	for _, index := range []uint64{5, 101} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", api.MediaDeflated)
			deflated, _ := flate.NewWriter(w, flate.BestSpeed)
			defer deflated.Close()
			_ = json.NewEncoder(deflated).Encode(state.NetUpdate{Index: index, Generation: 1, Whole: true})
		}))
		defer server.Close()
		servers = append(servers, server.Listener.Addr().String())
	}

	dial := func(_ context.Context, addr string) (net.Conn, error) { return net.Dial("tcp", addr) }
	clients, err := peers.New(dial, dial, "n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer clients.Close()

	file := filepath.Join(t.TempDir(), "services")
	if err := writeTable(file, tableFile{Generation: 1, Table: &state.NetTable{Index: 100, Digest: 7}}); err != nil {
		t.Fatal(err)
	}
	table := OpenTable(TableConfig{
		NodeID: "n1", File: file, Peers: clients, Logger: hclog.NewNullLogger(), Set: func(*state.NetTable) {},
		ClusterID: func() string { return "" },
		Period:    func() time.Duration { return time.Minute },
		Servers:   func() []string { return servers },
	})
	if err := table.poll(t.Context()); err != nil || table.Now().Index != 101 {
		t.Errorf("the table has index %d, want 101: %v", table.Now().Index, err)
	}
}

// During an upgrade, the tables of two servers differ, and the next request may reach one that is replaying its log.
func TestFullTableAfterMismatchIsNotOlder(t *testing.T) {
	simtime.Test(t, testFullTableAfterMismatch)
}

func testFullTableAfterMismatch(t *testing.T) {
	var update atomic.Pointer[state.NetUpdate]
	table := simulatedTable(t, func(w http.ResponseWriter, _ *http.Request) {
		z, _ := flate.NewWriter(w, flate.BestSpeed)
		defer z.Close()
		_ = json.NewEncoder(z).Encode(update.Load())
	})
	var conditions condition.Set
	ctx := condition.NewContext(t.Context(), &conditions)
	stopped, stop := context.WithCancel(t.Context())
	stop()

	for _, step := range []struct {
		name      string
		update    state.NetUpdate
		wantIndex uint64
	}{
		{"first table", state.NetUpdate{Index: 100, Digest: 1, Whole: true}, 100},
		{"mismatch", state.NetUpdate{Index: 110, Digest: 2}, 0},
		{"replayed state", state.NetUpdate{Index: 20, Digest: 3, Whole: true}, 0},
		{"former ingress", state.NetUpdate{Index: 104, Digest: 2, RestartDigest: 7, Whole: true}, 0},
		{"former isolation", state.NetUpdate{Index: 104, Digest: 2, ImpairedDigest: 7, Whole: true}, 0},
		{"reused response", state.NetUpdate{Index: 105, Digest: 2, Whole: true}, 105},
		{"restore", state.NetUpdate{Index: 5, Generation: 1, Digest: 4, Whole: true}, 5},
	} {
		update.Store(&step.update)
		err := table.poll(ctx)
		if got := table.Now().Index; got != step.wantIndex {
			t.Fatalf("%s: the table has index %d, want %d (poll: %v)", step.name, got, step.wantIndex, err)
		}

		time.Sleep(2 * time.Minute)
		if err := table.poll(ctx); (err != nil) != (len(conditions.OnNode()) > 0) {
			t.Errorf("%s: polls return %v, and the conditions are %v", step.name, err, conditions.OnNode())
		}

		table.saveLoop(stopped)
		if got := OpenTable(table.cfg).version; got != table.version {
			t.Errorf("%s: after a restart, the version is %v, want %v", step.name, got, table.version)
		}
	}
}

func TestSaveReplacesTemporaryFileOfKilledAgent(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "table")
	if err := os.WriteFile(file+".tmp", []byte("partial"), 0o600); err != nil {
		t.Fatal(err)
	}

	if err := writeTable(file, tableFile{Table: &state.NetTable{Index: 1}}); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(dir); len(entries) != 1 || err != nil {
		t.Errorf("got the entries %v and the error %v, want only the table", entries, err)
	}
}

func TestSaveWaitDependsOnTheSize(t *testing.T) {
	file := filepath.Join(t.TempDir(), "table")
	for size, want := range map[int]time.Duration{1000: 2 * time.Second, 1_000_000: 10 * time.Second} {
		if err := os.WriteFile(file, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := saveWait(file); got != want {
			t.Errorf("%d bytes: got %s, want %s", size, got, want)
		}
	}
}

func TestFailedSaveIsRetried(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "table")
		var log strings.Builder
		table := OpenTable(TableConfig{File: file, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
		table.received = &state.NetTable{Index: 7}
		if err := os.Mkdir(file, 0o700); err != nil { // a file cannot replace a directory
			t.Fatal(err)
		}

		time.AfterFunc(time.Minute, func() {
			if err := os.Remove(file); err != nil {
				t.Error(err)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		table.saveLoop(ctx)

		if saved, err := readTable(file); err != nil || saved.Table.Index != 7 {
			t.Errorf("got the table %+v and the error %v, want index 7", saved.Table, err)
		}
		if got := strings.Count(log.String(), "[WARN]"); got != 1 {
			t.Errorf("got %d warnings, want 1:\n%s", got, &log)
		}
	})
}
