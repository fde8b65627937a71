package hostports

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/internal/atomicfile"
)

// User is a part of Drover that gets ports. Its value names the file that lists them, one on each line.
type User string

// The users of ports.
const (
	Ingress     User = "owned-by-ingress"
	Allocations User = "owned-by-allocations"
)

// Own records that Drover had ports first, so that they are not reserved for a program that starts earlier at the next
// boot. The user's ports become those that it holds, and those that it has held before and still needs.
func (r *Registry) Own(user User, held []Port, needs func(Port) bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		return err
	}

	ports := map[Port]bool{}
	for _, p := range held {
		ports[p] = true
	}
	for p := range r.owned[user] {
		if needs(p) {
			ports[p] = true
		}
	}
	if maps.Equal(ports, r.owned[user]) && !r.ownedUnsaved[user] {
		return nil
	}

	var content []byte
	for p := range ports {
		content = fmt.Appendln(content, p)
	}
	err := os.MkdirAll(r.dir, 0o700)
	if err == nil {
		err = atomicfile.Write(filepath.Join(r.dir, string(user)), content, atomicfile.Options{Sync: true})
	}

	r.owned[user], r.ownedUnsaved[user] = ports, err != nil
	if err != nil {
		return fmt.Errorf("record which ports belong to Drover: %w", err)
	}
	return nil
}

func (r *Registry) isOwned(p Port) bool { return r.owned[Ingress][p] || r.owned[Allocations][p] }

// loadOwned skips damaged lines, whose ports then go to the program that starts first.
func (r *Registry) loadOwned() error {
	for _, user := range []User{Ingress, Allocations} {
		content, err := os.ReadFile(filepath.Join(r.dir, string(user)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("read which ports belong to Drover: %w", err)
		}

		r.owned[user] = map[Port]bool{}
		for line := range strings.FieldsSeq(string(content)) {
			if p, ok := parsePort(line, "/"); ok {
				r.owned[user][p] = true
			}
		}
	}
	return nil
}
