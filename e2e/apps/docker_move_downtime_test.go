package apps

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// The downtime of a move, relative to that of a copy with tar. The move misses its target, partly because it syncs
	// the copy and tar does not. The limit catches regressions.
	targetDowntimeRatio = 1.5
	maxDowntimeRatio    = 5.0

	// addGigabyte adds 1,000 files that cannot be compressed to the database's volume.
	addGigabyte = `docker-compose exec -T db sh -ec \
		'cd /var/lib/postgresql/data/kept; head -c 1000000000 /dev/urandom | split -a 3 -b 1000000'
		sync`

	// copyWithTar is the least that a move can do. It copies the volume of a project to a directory.
	copyWithTar = `set -eo pipefail
		source=$(docker volume inspect -f '{{.Mountpoint}}' %[1]s_db)
		mkdir %[2]s
		docker-compose stop
		tar -C "$source" -c . | tar -C %[2]s -x
		docker-compose start`
)

// measureDowntime compares how long PostgreSQL with 1 GB refuses connections during a move and during a copy with tar.
func (lab *moveLab) measureDowntime(t *testing.T) {
	p := lab.newShop(t, largeShop)
	p.require(t, "start on Docker", p.startOnDocker(t.Context()))
	_, err := p.onDocker(t.Context(), addGigabyte)
	must(t, err)
	p.checksums, err = p.runInServices(t.Context(), "Docker", "checksum.sh")
	must(t, err)

	// Both copies go to the disk of the agent's data directory.
	addr := fmt.Sprintf("%s:%d1", lab.server.IP, firstShopPorts+largeShop)
	target := filepath.Join(lab.server.Dir, "data", "tar")
	withTar, err := downtime(t.Context(), addr, func(ctx context.Context) error {
		return p.runOnServer(ctx, fmt.Sprintf(copyWithTar, p.name, target))
	})
	p.require(t, "copy with tar", err)
	must(t, p.runOnServer(t.Context(), "rm -r "+target+" && sync"))

	withMove, err := downtime(t.Context(), addr, p.move)
	p.require(t, "move", err)
	p.require(t, "after the move", p.checkOnDrover(t.Context()))

	ratio := withMove.Seconds() / withTar.Seconds()
	t.Logf("down for %.1f s with the move and for %.1f s with tar: %.2f times; the target is %.1f",
		withMove.Seconds(), withTar.Seconds(), ratio, targetDowntimeRatio)
	if ratio > maxDowntimeRatio {
		t.Errorf("the ratio is %.2f, want at most %.1f\n%s", ratio, maxDowntimeRatio, p.output)
	}
}

// downtime returns how long the PostgreSQL server at addr accepts no connections because of do.
func downtime(ctx context.Context, addr string, do func(context.Context) error) (total time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var isDone atomic.Bool
	go func() { // ends with ctx
		if err := do(ctx); err != nil {
			fail(err)
			return
		}
		isDone.Store(true)
	}()

	lastUp, wasDown := time.Now(), false
	for pause.For(ctx, 50*time.Millisecond) == nil {
		isLast := isDone.Load()
		if pingPostgres(addr) != nil {
			wasDown = true
			continue
		}

		if wasDown {
			total += time.Since(lastUp)
		}
		if isLast {
			return total, nil
		}
		lastUp, wasDown = time.Now(), false
	}
	return 0, context.Cause(ctx)
}

// pingPostgres returns nil if the server asks for a password. While it starts or stops, it responds with an error.
func pingPostgres(addr string) error {
	const timeout = 250 * time.Millisecond // a lost packet must not delay the next attempt for long
	conn, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return err
	}
	defer conn.Close()

	const startup = "\x00\x03\x00\x00user\x00postgres\x00\x00" // protocol 3.0
	deadlineErr := conn.SetDeadline(time.Now().Add(4 * timeout))
	_, writeErr := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(4+len(startup))), startup...))
	response := make([]byte, 1)
	_, err = io.ReadFull(conn, response)
	if err == nil && response[0] != 'R' {
		err = fmt.Errorf("the response has the type %q", response)
	}
	return errors.Join(deadlineErr, writeErr, err)
}
