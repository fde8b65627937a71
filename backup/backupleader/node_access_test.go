package backupleader

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestHungNodeIsAbandoned(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s, _ := store.Open(store.Config{Location: t.TempDir()})
		if err := store.WriteMarker(t.Context(), s, store.Marker{}); err != nil {
			t.Fatal(err)
		}

		for _, c := range []struct {
			read   int64
			upload string
			want   error
		}{{1, "r/locks/a", nil}, {0, "r/data/00/a", nil}, {0, "r/locks/a", errNodeIdle}} {
			w, ctx, stop := watchIdle(t.Context(), s)
			<-time.After(nodeIdle - time.Second)
			w.observe(api.NodeBackupProgress{Done: c.read})
			err := store.Write(ctx, w, c.upload, []byte("x"))

			<-time.After(time.Minute)
			if got := context.Cause(ctx); got != c.want || err != nil {
				t.Errorf("%+v: got %v, %v", c, got, err)
			}
			stop()
		}
	})
}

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
