package addrwatch

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
)

// Origin remembers, across restarts, the interface that an agent has left for another. That one may be a backup uplink,
// which never loses its address although nobody reaches the node there.
type Origin struct {
	path string
	left struct {
		Link string // "" if the agent has left none
		Addr netip.Addr
	}
	since time.Time // when the machine began to prefer the interface again
}

// OpenOrigin reads the file at path for an agent that now uses link. The result is usable even with an error.
func OpenOrigin(path, link string) (*Origin, error) {
	o := &Origin{path: path}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return o, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &o.left)
	}
	if err == nil && o.left.Link == link {
		return &Origin{path: path}, os.Remove(path)
	}
	return o, err
}

// Leave records that the agent gives up an address, unless it is already away from its interface.
func (o *Origin) Leave(addr netip.Addr, link string) error {
	if o.left.Link != "" {
		return nil
	}

	o.left.Link, o.left.Addr = link, addr
	data, err := json.Marshal(o.left)
	if err != nil {
		return err
	}
	return atomicfile.Write(o.path, data, atomicfile.Options{})
}

// Settle forgets the interface if the agent has found its peers without it. A return would restart tasks that work.
func (o *Origin) Settle(current Links, hasPeers func() bool) error {
	isUsual := func(l Link) bool { return l.Name == o.left.Link }
	if o.left.Link == "" || slices.ContainsFunc(slices.Collect(maps.Values(current)), isUsual) || !hasPeers() {
		return nil
	}

	o.left.Link = ""
	return os.Remove(o.path)
}

// IsBack reports whether the agent should return. next returns the address that it would have after a restart.
func (o *Origin) IsBack(now time.Time, current Links, next func() netip.Addr) bool {
	if !o.isPreferred(current, next) {
		o.since = time.Time{}
		return false
	}

	if o.since.IsZero() {
		o.since = now
	}
	return now.Sub(o.since) >= otherLinkDelay
}

func (o *Origin) isPreferred(current Links, next func() netip.Addr) bool {
	for addr, link := range current {
		if link.Name != "" && link.Name == o.left.Link && !exposes(o.left.Addr, addr) && addr == next() {
			return true
		}
	}
	return false
}
