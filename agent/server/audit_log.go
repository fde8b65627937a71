package server

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/agent/audit"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/internal/panics"
)

var _ apiserver.Audit = (*Server)(nil)

// auditWait is how long the other servers have to say what they noted.
const auditWait = 5 * time.Second

// Note writes down what this server decided.
func (s *Server) Note(line api.AuditLine) { s.auditLog.Note(line) }

// ReadAudit is what this server has noted, or with all those of the others too.
func (s *Server) ReadAudit(ctx context.Context, req api.AuditRequest, all bool) (*api.AuditLog, error) {
	lines, err := s.auditLog.Read(req)
	if err != nil || !all {
		return &api.AuditLog{Lines: lines}, err
	}
	ctx, cancel := context.WithTimeout(ctx, auditWait)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var silent []string
	for id, addr := range s.voters() {
		if id == s.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			var theirs *api.AuditLog
			err := panics.FromContext(ctx).Do(panics.API, func() (err error) {
				theirs, err = s.peers.Server(addr).AuditHere(ctx, req)
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, id)
				return
			}
			lines = append(lines, theirs.Lines...)
		})
	}
	wg.Wait()
	slices.Sort(silent)
	return &api.AuditLog{Lines: audit.Merge(req.Tail, lines), Silent: silent}, nil
}

// synced has the disk keep the audit log before a snapshot is written: the entries that it comes from may then go.
func (s *Server) synced(save func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		if err := s.auditLog.Sync(); err != nil {
			s.log.Warn("the disk does not keep the audit log", "error", err)
		}
		return save(w)
	}
}
