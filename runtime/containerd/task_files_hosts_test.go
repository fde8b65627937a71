package containerd

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/task/taskconfig"
)

func TestFullHostNamePrecedesTheNodesEntries(t *testing.T) {
	got := hostsText("192.0.2.1 db-0\n", "10.64.2.1", "peers.example", taskconfig.Options{Hostname: "db-0"})
	if want := "\n10.64.2.1\tdb-0.peers.example db-0\n192.0.2.1 db-0\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the suffix %q", got, want)
	}
}
