package containerd

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

func TestFullHostNamePrecedesTheNodesEntries(t *testing.T) {
	spec := runtime.TaskSpec{Address: "10.64.2.1", Domain: "peers.example"}
	got := hostsText("192.0.2.1 db-0\n", spec, taskconfig.Options{Hostname: "db-0"})
	if want := "\n10.64.2.1\tdb-0.peers.example db-0\n192.0.2.1 db-0\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the suffix %q", got, want)
	}
}

func TestHostsWithDockerDefaults(t *testing.T) {
	const node = "192.0.2.1 db\n"
	o := taskconfig.Options{Hostname: "web", DockerDefaults: true}

	if got := hostsText(node, runtime.TaskSpec{Address: "10.64.2.1"}, o); strings.Contains(got, node) {
		t.Errorf("the node's entry hides the service db: %q", got)
	}
	if got := hostsText(node, runtime.TaskSpec{NodeAddress: "192.0.2.9"}, o); got != node+"192.0.2.9\tweb\n" {
		t.Errorf("in the node's network: %q", got)
	}
}
