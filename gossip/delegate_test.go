package gossip

import (
	"bytes"
	"errors"
	"log"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/internal/panics"
)

func TestDelegateRecovers(t *testing.T) {
	d := delegate{&eventFilter{table: newTable(DefaultConfig())}, panics.NewRecorder(func(string, ...any) {})}
	d.NotifyJoin(nil)
	d.NotifyConflict(nil, nil)
	if err := d.NotifyMerge([]*memberlist.Node{nil}); !errors.Is(err, panics.ErrPanic) {
		t.Errorf("the merge is not refused: %v", err)
	}
	if n := d.panics.Counts()[panicHandler]; n != 3 || len(d.list()) != 0 {
		t.Errorf("counted %d panics", n)
	}
}

func TestBadPacketsDoNotFloodTheLog(t *testing.T) {
	var out bytes.Buffer
	l := log.New(&memberlistLog{log: hclog.New(&hclog.LoggerOptions{Output: &out})}, "", 0)
	for range 1000 {
		l.Print("[ERR] memberlist: Decrypt packet failed")
	}
	if n := strings.Count(out.String(), "[ERROR] memberlist: Decrypt"); n == 0 || n > 30 {
		t.Errorf("%d entries", n)
	}
}

// FuzzDelegate feeds a member arbitrary tags and messages. It must not admit a member of another cluster, and a message
// must not add or remove members.
func FuzzDelegate(f *testing.F) {
	f.Add([]byte(`{"i":"x","c":"ours","s":true,"u":"abc"}`), []byte(`{"Left":["abc",""]}`))
	f.Add([]byte(`{"c":"theirs","l":-1}`), []byte(`null`))
	f.Fuzz(func(t *testing.T, meta, message []byte) {
		cfg := DefaultConfig()
		cfg.Name, cfg.Tags.ClusterID = "self", "ours"
		recorder := panics.NewRecorder(func(_ string, args ...any) { t.Error(args...) })
		d := delegate{&eventFilter{table: newTable(cfg)}, recorder}
		n := &memberlist.Node{Name: "other", Addr: net.IPv4(192, 0, 2, 1), Meta: meta}
		refused := d.NotifyAlive(n)
		if merge := d.NotifyMerge([]*memberlist.Node{n}); (merge == nil) != (refused == nil) {
			t.Fatalf("alive: %v, merge: %v", refused, merge)
		}
		if refused != nil {
			return
		}
		d.NotifyJoin(n)
		d.NotifyMsg(message)
		d.MergeRemoteState(d.LocalState(false), false)
		all := d.list()
		if len(all) != 1 || all[0].ID != n.Name || all[0].ClusterID != "" && all[0].ClusterID != "ours" {
			t.Fatalf("members %+v", all)
		}
	})
}
