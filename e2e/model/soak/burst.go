package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
)

const (
	// burstSize is more writes than a server runs and queues for one client.
	burstSize   = 250
	burstPrefix = "burst/"
)

// sendBurst creates and deletes many variables at once, so that requests wait for their turn during the faults. Each
// client must find its own write in a list.
func sendBurst(ctx context.Context, m *model, _ *rand.Rand) error {
	m.log("var put, list and purge by %d clients at once", burstSize)
	m.sentBurst = true

	var clients errgroup.Group
	for i := range burstSize {
		clients.Go(func() error { return m.putListAndPurge(ctx, fmt.Sprintf("%s%03d", burstPrefix, i)) })
	}
	return clients.Wait()
}

func (m *model) putListAndPurge(ctx context.Context, path string) error {
	if err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.PutVariable(ctx, path, map[string]string{"key": "value"}, nil, w))
	}); err != nil {
		return err
	}

	var listed []api.VariableMetadata
	err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		listed, _, err = c.Variables(ctx, api.QueryOptions{Prefix: path})
		return err
	})
	if err == nil && len(listed) != 1 {
		err = fmt.Errorf("the acknowledged variable %s is listed %d times", path, len(listed))
	}

	return errors.Join(err, m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DeleteVariable(ctx, path, nil, w))
	}))
}
