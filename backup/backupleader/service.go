package backupleader

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// Config configures a Service.
type Config struct {
	Store   *state.Store
	Term    uint64
	Now     func() int64     // cluster time
	Clock   func() time.Time // the accepted date
	Commit  func(context.Context, state.Command) error
	Seal    func(ctx context.Context, name string, secret []byte) (state.SealedKey, error)
	Peer    func(addr string) *api.Client // returns the client for the agent at a peer address
	Gateway string                        // this server's peer address
	Dir     string                        // for temporary files
	Failed  func(operation string)        // counts a failure
	Log     hclog.Logger

	Conditions *condition.Set
	Orphans    func(*state.Snapshot) []api.OrphanedImage // lists the pool images that belong to no volume
	AuditLogs  func() map[string]AuditLog                // by server ID

	FencingDelay time.Duration // how long a deletion may take effect after it was allowed
}

// Service performs the leader's work at the backup location. It is safe for concurrent use.
type Service struct {
	cfg     Config
	grants  sync.Map // a *grant by its secret
	pruning pruneGate
	limit   rest.Limit
	fence   fence

	comparisons comparisons
	notedAt     int64 // cluster time of the last noteData; owned by Run

	changing sync.Mutex // held from reading the settings to committing them
	creates  chan chan outcome[*state.Backup]
	verifies chan chan outcome[state.BackupVerification]
	stopped  chan struct{} // closed when Run returns

	mu          sync.Mutex
	interrupt   context.CancelCauseFunc // ends the running operation; nil if there is none
	progress    *api.BackupProgress
	failures    map[string]failure // by operation
	cancels     int
	postponedAt int64 // cluster time at which a backup that was due was canceled
}

// New returns a Service, which works once Run is called.
func New(cfg Config) *Service {
	s := &Service{
		cfg: cfg, failures: map[string]failure{}, stopped: make(chan struct{}),
		creates:  make(chan chan outcome[*state.Backup]),
		verifies: make(chan chan outcome[state.BackupVerification]),
		fence:    fence{delay: cfg.FencingDelay},
	}
	if writes(cfg.Store.Snapshot().BackupSettings()) { // the previous leader may have been pruning
		s.fence.restart()
	}
	return s
}
