package server

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/auth/audit"
	"github.com/drover-io/drover/backup/backupleader"
	"github.com/drover-io/drover/internal/panics"
)

var _ apiserver.Audit = (*Server)(nil)

// auditTimeout limits how long ReadAudit waits for the other servers.
const auditTimeout = 5 * time.Second

// Note records an event that is local to this server in the audit log.
func (s *Server) Note(line api.AuditLine) { s.auditLog.Note(line) }

// ReadAudit returns this server's audit log, merged with those of the other voters if all is set.
func (s *Server) ReadAudit(ctx context.Context, req api.AuditRequest, all bool) (*api.AuditLog, error) {
	lines, err := s.auditLog.Read(req)
	if err != nil || !all {
		return &api.AuditLog{Lines: lines}, err
	}
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var unreachable []string
	for id, addr := range s.voters() {
		if id == s.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			var remote *api.AuditLog
			err := panics.FromContext(ctx).Do(panics.API, func() (err error) {
				remote, err = s.peers.Server(addr).AuditHere(ctx, req)
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unreachable = append(unreachable, id)
				return
			}
			lines = audit.Union(lines, remote.Lines)
		})
	}
	wg.Wait()
	slices.Sort(unreachable)
	return &api.AuditLog{Lines: audit.Merge(req.Tail, lines), Silent: unreachable, Date: s.Date().UnixNano()}, nil
}

// ExportAudit writes this server's audit log for a backup.
func (s *Server) ExportAudit(w io.Writer) error { return s.auditLog.Export(w) }

// auditLogs returns the audit logs of the voters, by their IDs.
func (s *Server) auditLogs() map[string]backupleader.AuditLog {
	logs := map[string]backupleader.AuditLog{}
	for id, addr := range s.voters() {
		logs[id] = backupleader.AuditLog{Export: s.peers.Server(addr).ExportAuditHere}
	}

	local := func(_ context.Context, w io.Writer) error { return s.ExportAudit(w) }
	logs[s.cfg.NodeID] = backupleader.AuditLog{Local: true, Export: local}
	return logs
}

// ImportAudit merges the audit logs of a backup into that of a server which has not been opened.
func ImportAudit(dataDir string, archives [][]byte) error {
	return audit.Import(filepath.Join(dataDir, "audit"), archives...)
}

// withAuditSync wraps a snapshot writer to sync the audit log first, because the Raft entries that it derives from may
// be compacted afterwards.
func (s *Server) withAuditSync(save func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		if err := s.auditLog.Sync(); err != nil {
			s.log.Warn("cannot sync the audit log", "error", err)
		}
		return save(w)
	}
}
