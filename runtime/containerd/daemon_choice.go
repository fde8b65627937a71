package containerd

import (
	"context"
	"slices"
	"time"
)

// hostQueryTimeout limits the question whether the host's daemon has this node's containers.
const hostQueryTimeout = 10 * time.Second

// AdoptedAddress returns the socket of the host's containerd if the node uses that daemon without being configured to,
// as the nodes of earlier releases did. It returns "" otherwise.
func AdoptedAddress(cfg Config) string {
	saved := (&connection{cfg: cfg}).savedChoice()
	if cfg.Address != "" || saved == embeddedName {
		return ""
	}
	return saved
}

// idsOnHost returns the node IDs of this data directory's containers in the host's daemon. That daemon belongs to
// another program, so its failure must not keep a new node from starting.
func idsOnHost(ctx context.Context, cfg Config, address string) []string {
	if !isListening(address) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, hostQueryTimeout)
	defer cancel()
	ids, err := nodeIDsAt(ctx, cfg, address)
	if err != nil && cfg.Logger != nil {
		cfg.Logger.Warn("cannot check whether the host's containerd has containers of this node", "error", err)
	}
	return ids
}

// firstChoice returns the daemon for a node that has recorded none. That is the built-in one, unless the node has lost
// the record and still has containers in the host's.
func firstChoice(ctx context.Context, cfg Config, hostAddress string) string {
	if slices.Contains(idsOnHost(ctx, cfg, hostAddress), cfg.NodeID) {
		return hostAddress
	}
	return embeddedName
}
