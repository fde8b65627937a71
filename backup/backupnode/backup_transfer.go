package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// gatewayPatience is how long the server may be unreachable. restic would retry for up to 15 minutes.
	gatewayPatience = 15 * time.Second
	// probeInterval and probeTimeout apply to watchGrant. A probe may share a saturated link with the transfer.
	probeInterval, probeTimeout = 5 * time.Second, 30 * time.Second
	// maxIdle is how long restic may neither read nor transfer anything of a live directory. It blocks forever on a
	// file that a task has replaced with a named pipe.
	maxIdle = 10 * time.Minute
)

// transfer is one run of restic. It forwards restic's requests to a server.
type transfer struct {
	server   *api.Client
	access   api.BackupAccess
	progress func(api.NodeBackupProgress)
	check    func() error // an error ends the run
	live     bool         // tasks may be changing the files
	size     *sizeLimit   // nil for a restore
	cancel   context.CancelCauseFunc

	restoreSize int64        // of the files; 0 for a backup
	downloaded  atomic.Int64 // bytes of packs

	mu           sync.Mutex
	state        api.NodeBackupProgress
	reached      bool // the server has responded
	requests     int  // in progress, except for locks
	activeAt     time.Time
	failingSince time.Time // zero if the last request has reached the server
}

// run calls work with the repository.
func (t *transfer) run(ctx context.Context, temp string, work func(context.Context, *restic.Repository) error) error {
	var guard sync.WaitGroup
	defer guard.Wait()
	ctx, t.cancel = context.WithCancelCause(ctx)
	defer t.cancel(nil)
	t.activeAt = time.Now()
	t.advance(0, t.restoreSize)

	listener, err := rest.Listen(t)
	if err != nil {
		return err
	}
	defer listener.Close()

	guard.Go(func() {
		for pause.For(ctx, guardInterval) == nil {
			if err := errs.First(t.check(), t.checkActive(time.Now())); err != nil {
				t.cancel(err)
			}
		}
	})
	guard.Go(func() { t.watchGrant(ctx) })
	guard.Go(func() { t.watchSize(ctx) })
	err = work(ctx, &restic.Repository{URL: listener.URL, Password: t.access.Password, TempDir: temp})
	return errs.First(context.Cause(ctx), err)
}

// watchGrant ends the run once the server no longer waits for it. One that loses power closes no connection, so restic
// would keep the next leader's requests waiting until TCP gives up.
func (t *transfer) watchGrant(ctx context.Context) {
	// The server checks the grant, and then refuses this path without a request to the location.
	probe := (&http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/"}}).WithContext(ctx)
	silent := func() { t.cancel(fmt.Errorf("the leader has not responded for %s", probeTimeout)) }

	for pause.For(ctx, probeInterval) == nil {
		timeout := time.AfterFunc(probeTimeout, silent)
		res, err := t.server.BackupGateway(t.access.Grant, probe)
		timeout.Stop()
		if err == nil {
			_ = res.Body.Close() // only read
		}
		t.noteGateway(err)
	}
}

// watchSize ends the run if it exceeds its sizeLimit. Measuring can be slow, so it must not delay the other checks.
func (t *transfer) watchSize(ctx context.Context) {
	for t.size != nil && pause.For(ctx, guardInterval) == nil {
		t.mu.Lock()
		apparent := t.state.Total
		t.mu.Unlock()

		if err := t.size.check(ctx, apparent); err != nil {
			t.cancel(err)
		}
	}
}

func (t *transfer) advance(done, total int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if done > t.state.Done {
		t.state.Done, t.activeAt = done, time.Now()
	}
	t.state.Total = max(t.state.Total, total)
	t.progress(t.state)
}

func (t *transfer) checkActive(now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.live && t.requests == 0 && now.Sub(t.activeAt) > maxIdle {
		return fmt.Errorf("restic has read nothing from the volume for %s", maxIdle)
	}
	return nil
}

func (t *transfer) addRequests(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests, t.activeAt = t.requests+n, time.Now()
}

// ServeHTTP implements http.Handler.
func (t *transfer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !strings.HasPrefix(r.URL.Path, "/locks/") { // a blocked restic still renews its lock
		t.addRequests(1)
		defer t.addRequests(-1)
	}

	res, err := t.server.BackupGateway(t.access.Grant, r)
	if r.Context().Err() == nil {
		t.noteGateway(err)
	}
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer res.Body.Close() // only read

	for _, name := range []string{"Content-Type", "Content-Length", "Content-Range"} {
		w.Header()[name] = res.Header[name]
	}
	w.WriteHeader(res.StatusCode)
	n, err := io.Copy(w, res.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // restic must see that the response is incomplete
	}
	if t.restoreSize > 0 && strings.HasPrefix(r.URL.Path, "/data/") { // older versions report no progress
		t.advance(min(t.downloaded.Add(n), t.restoreSize), 0)
	}
}

// noteGateway ends the run if the server has never responded, refuses the grant, or stays unreachable.
func (t *transfer) noteGateway(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.reached, t.failingSince = true, time.Time{}
		return
	}

	if t.failingSince.IsZero() {
		t.failingSince = time.Now()
	}
	if !t.reached || errors.Is(err, api.ErrForbidden) || time.Since(t.failingSince) > gatewayPatience {
		if known, ok := errors.AsType[*api.Error](err); ok { // its code and its advice are not about the volume
			err = errors.New(known.Message)
		}
		t.cancel(fmt.Errorf("access the repository through the leader: %w", err))
	}
}
