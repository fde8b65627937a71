package backupleader

import (
	"context"
	"crypto/rand"
	"net/http"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
)

// grant is a node's access to one repository.
type grant struct {
	nodeID  string
	handler http.Handler
}

// withGrants calls work with a node's access to each repository. If the location makes it fail, the error is that of
// the location.
func (s *Service) withGrants(ctx context.Context, l *location, nodeID string, mode rest.Mode, repositories []string,
	work func(context.Context, []api.BackupAccess) error) (err error) {
	var access []api.BackupAccess
	for _, repository := range repositories {
		var h *rest.Handler
		cfg := rest.Config{Store: l.guarded(ctx, repository), Repository: repository, Mode: mode, Limit: l.limit}
		h, ctx = rest.New(ctx, cfg)
		secret := rand.Text()
		s.grants.Store(secret, &grant{nodeID, h})
		defer func() {
			s.grants.Delete(secret)
			err = h.Finish(err)
		}()

		a := api.BackupAccess{Repository: repository, Password: l.password(repository), Grant: secret}
		access = append(access, a)
	}
	return work(ctx, access)
}

// Gateway returns the handler of the repository that a node has a grant for, or nil.
func (s *Service) Gateway(nodeID, secret string) http.Handler {
	stored, _ := s.grants.Load(secret)
	g, exists := stored.(*grant)
	if !exists {
		return nil
	}

	anonymous := nodeID == "" && !s.cfg.Store.Snapshot().Secured() // the agents of an open cluster have no identity
	if g.nodeID != nodeID && !anonymous {
		return nil
	}
	return g.handler
}
