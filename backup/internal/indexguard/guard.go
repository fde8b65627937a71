package indexguard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
)

// ErrRefused is returned for an index that is not stored.
var ErrRefused = errors.New("refused an index that could damage earlier backups")

// Guard is a store that checks the index files that one run adds to a repository. Nothing else may write to the
// repository meanwhile.
type Guard struct {
	store.Store
	repository string
	key        func() (restic.MasterKey, error)
	prefetch   sync.Once

	mu       sync.Mutex      // held while an index is in memory
	accepted map[string]bool // by name
}

// New returns a Guard. It calls key at most once, and only if the client uploads data or an index.
func New(s store.Store, repository string, key func() (restic.MasterKey, error)) *Guard {
	return &Guard{Store: s, repository: repository, key: sync.OnceValues(key), accepted: map[string]bool{}}
}

// Put implements store.Store.
func (g *Guard) Put(ctx context.Context, name string, r io.Reader, size int64, sum string) error {
	if strings.HasPrefix(name, g.repository+"/data/") {
		g.prefetch.Do(func() {
			go g.key() // ends by itself, usually before the index arrives
		})
	}
	if path.Dir(name) != g.repository+"/index" {
		return g.Store.Put(ctx, name, r, size, sum)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	sealed, err := io.ReadAll(io.LimitReader(r, maxSealed+1))
	if err != nil {
		return err
	}
	if err := g.check(ctx, sealed); err != nil {
		return err
	}

	g.accepted[name] = true
	return store.Write(ctx, g.Store, name, sealed)
}

// check compares an index with one earlier index at a time, so its memory does not depend on the repository.
func (g *Guard) check(ctx context.Context, sealed []byte) error {
	key, err := g.key()
	if err != nil {
		return err
	}
	added := map[entry]bool{}
	if err := read(key, sealed, func(e entry, _ int64) { added[e] = true }); err != nil {
		return fmt.Errorf("%w: %v", ErrRefused, err)
	}

	earlier, err := g.List(ctx, g.repository+"/index")
	if err != nil {
		return err
	}
	for _, o := range earlier {
		id, isIndex := parseID(path.Base(o.Name))
		if !isIndex || g.accepted[o.Name] {
			continue
		}
		stored, err := download(ctx, g.Store, o.Name)
		if err != nil {
			return err
		}

		overlaps := added[entry{kindIndex, id}]
		if err := read(key, stored, func(e entry, _ int64) { overlaps = overlaps || added[e] }); err != nil {
			return fmt.Errorf("%w: %s: %v", restic.ErrDamaged, o.Name, err)
		}
		if overlaps {
			return fmt.Errorf("%w: it redefines entries of %s", ErrRefused, o.Name)
		}
	}
	return nil
}

func download(ctx context.Context, s store.Store, name string) ([]byte, error) {
	body, _, err := s.Get(ctx, name, 0, 0)
	if err != nil {
		return nil, err
	}
	defer body.Close() // only read
	return io.ReadAll(io.LimitReader(body, maxSealed+1))
}
