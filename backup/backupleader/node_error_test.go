package backupleader

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestAdviceForAnUnreachableNode(t *testing.T) {
	c, err := api.New(api.Config{Addr: "unix://" + t.TempDir() + "/none"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	_, err = c.NodeBackup(t.Context(), &api.NodeBackupRequest{}, nil)
	if got := nodeError("n1", err).Error(); !strings.HasSuffix(got, "the network from the leader") {
		t.Errorf("got %q", got)
	}
}
