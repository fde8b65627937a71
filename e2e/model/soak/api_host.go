package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/drover-io/drover/api"
)

// reserveAPIHost reserves a host name for the API, checks that a job cannot use it, and releases it. The name is not
// public, so no CA is contacted.
func reserveAPIHost(ctx context.Context, m *model, r *rand.Rand) error {
	const host = "api.soak.test"
	return m.onJob(r, func(j *job) bool { return j.host != "" }, func(j *job) error {
		file, err := m.render(&job{namespace: "intruder", id: j.id, host: host, file: j.file}, j.spec, 1)
		if err != nil {
			return err
		}
		m.log("operator certificate add %s, job run with that host, operator certificate remove", host)
		err = m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.AddAPICertificate(ctx, host, w))
		})
		if err != nil {
			return err
		}
		err = m.write(ctx, file.Namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.RegisterJob(ctx, &api.JobRegisterRequest{Job: file}, w))
		})
		if !errors.Is(err, api.ErrConflict) {
			return errors.Join(fmt.Errorf("a job with the API's host name %s was not rejected", host), err)
		}
		return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.RemoveAPICertificate(ctx, host, w))
		})
	})
}
