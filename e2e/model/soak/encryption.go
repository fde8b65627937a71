package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// setPodNetwork changes the MTU, and whether encryption is required. Neither may disturb running allocations.
func setPodNetwork(ctx context.Context, m *model, r *rand.Rand) error {
	cfg := api.NetworkConfig{MTU: new(pick(r, []int{0, 1200, 1400})),
		Encryption: pick(r, []string{state.EncryptionPreferred, state.EncryptionRequired})}
	m.log("operator network set-config --encryption %s --mtu %d", cfg.Encryption, *cfg.MTU)
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.SetNetworkConfig(ctx, cfg, w))
	})
}

// noPlaintext checks the part of I13 that forbids unencrypted packets.
func noPlaintext(_ context.Context, m *model) error {
	if m.kernel == nil {
		return nil
	}
	_, plaintext, err := m.kernel.PodPackets()
	if err == nil && plaintext > 0 {
		return fmt.Errorf("I13: %d pod network packets were sent unencrypted", plaintext)
	}
	return err
}

// trafficIsEncrypted checks the other part of I13. It runs after I3, which sends requests between the nodes.
func trafficIsEncrypted(ctx context.Context, m *model, _ *view) error {
	if m.kernel == nil {
		return nil
	}
	encrypted, _, err := m.kernel.PodPackets()
	if err == nil && encrypted == 0 {
		err = errors.New("no encrypted packet was sent between nodes")
	}
	return errors.Join(err, noPlaintext(ctx, m))
}
