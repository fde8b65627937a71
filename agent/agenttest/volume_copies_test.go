package agenttest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

// TestOutdatedDirectoryIsNotUsedAfterARestore restores a state from before a move whose source was never deleted.
func TestOutdatedDirectoryIsNotUsedAfterARestore(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		server, from, to := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		ctx, w := t.Context(), api.WriteOptions{}
		v := newArchiveVolume(c, server, directoryOn(from))
		old := c.waitVolume(server, "pg")
		c.wantJobOnVolumeNode(server, old)
		backup := c.backup(server)

		v.must(server.API.StopJob(ctx, "db", true, w))
		time.Sleep(time.Minute)
		v.must(server.API.MoveVolume(ctx, "pg", to.ID(), w))
		moved := c.waitVolume(server, "pg")

		from.Crash()
		link, mark := filepath.Join(from.Dir, "volumes/names/pg"), filepath.Join(from.Dir, "volumes/sent."+old.Dir)
		v.must(nil, errors.Join(os.Mkdir(old.Path, 0o755), os.Symlink(old.Path, link), os.Symlink("0", mark)))
		to.Crash()
		c.restore(server, backup)
		from.Restart()

		time.Sleep(2 * time.Minute)
		v.must(os.Readlink(mark))
		o, err := server.API.Overview(ctx)
		if want := "adopt --node " + from.Name; err != nil || !strings.Contains(fmt.Sprint(o.Problems), want) {
			t.Errorf("while the newer copy is away, the problems lack %q: %+v, %v", want, o, err)
		}

		to.Restart()
		time.Sleep(time.Minute)
		o, err = server.API.Overview(ctx)
		v.must(o, err)
		if want := "drover volume adopt --node " + to.Name + " pg"; !strings.Contains(fmt.Sprint(o.Problems), want) {
			t.Errorf("the problems lack %q: %v", want, o.Problems)
		}
		if why := "may have been moved"; !strings.Contains(fmt.Sprint(o.Problems), why) {
			t.Errorf("no task waits because the volume %s: %v", why, o.Problems)
		}

		v.must(server.API.AdoptVolume(ctx, "pg", api.VolumeAdoptRequest{NodeID: to.ID()}, w))
		time.Sleep(time.Minute)
		if a := c.WaitRunning(server, "db", 1, time.Minute)[0]; a.NodeID != moved.NodeID {
			t.Errorf("the job runs on %s, want %s", a.NodeName, to.Name)
		}
		v.must(os.Stat(old.Path))
		if o, err = server.API.Overview(ctx); err != nil || !strings.Contains(fmt.Sprint(o.Warnings), old.Path) {
			t.Errorf("no warning names the unused copy: %+v, %v", o, err)
		}
	})
}
