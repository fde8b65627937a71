package apiserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestNamespaceLimits checks that a namespace restricts its jobs' drivers and node pools, including driver aliases.
func TestNamespaceLimits(t *testing.T) {
	type drivers = state.NamespaceCapabilities
	type pools = state.NamespaceNodePools
	for name, c := range map[string]struct {
		drivers      *drivers
		pools        *pools
		driver, pool string
		in           string // the pool that the job runs in; "" if the job is rejected
	}{
		"no limits":              {nil, nil, "raw_exec", "all", "all"},
		"containers by any name": {&drivers{EnabledTaskDrivers: []string{"docker"}}, nil, "podman", "gpu", "gpu"},
		"not enabled":            {&drivers{EnabledTaskDrivers: []string{"docker"}}, nil, "exec", "gpu", ""},
		"disabled by any name":   {&drivers{DisabledTaskDrivers: []string{"containerd"}}, nil, "docker", "gpu", ""},
		"raw_exec follows exec":  {&drivers{DisabledTaskDrivers: []string{"exec"}}, nil, "raw_exec", "gpu", ""},
		"raw_exec by its name":   {&drivers{EnabledTaskDrivers: []string{"exec"}}, nil, "raw_exec", "gpu", ""},
		"exec stays":             {&drivers{DisabledTaskDrivers: []string{"raw_exec"}}, nil, "exec", "gpu", "gpu"},
		"another default":        {nil, &pools{Default: "gpu", Allowed: []string{}}, "exec", "default", "gpu"},
		"only the default":       {nil, &pools{Allowed: []string{}}, "exec", "gpu", ""},
		"a pattern":              {nil, &pools{Allowed: []string{"g*"}}, "exec", "gpu", "gpu"},
		"denied":                 {nil, &pools{Denied: []string{"g*"}}, "exec", "gpu", ""},
		"all has denied nodes":   {nil, &pools{Denied: []string{"gpu"}}, "exec", "all", ""},
		"all by accident":        {nil, &pools{Allowed: []string{"a*"}}, "exec", "all", ""},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(t *testing.T, h *testCluster) {
				ctx, via := t.Context(), h.client("c1")
				h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
				h.must(state.UpsertNodePool{Pool: &state.NodePool{Name: "gpu"}})
				n := &state.Namespace{Name: "default", Capabilities: c.drivers, NodePoolConfiguration: c.pools}
				if _, err := via.PutNamespace(ctx, n, api.WriteOptions{}); err != nil {
					t.Fatal(err)
				}
				job := testJob("web", 1)
				job.NodePool = c.pool
				job.TaskGroups[0].Tasks[0].Driver = c.driver
				_, err := via.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
				if c.in == "" {
					if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "does not allow") {
						t.Errorf("got %v, want a rejection", err)
					}
					return
				}
				got, _, bad := via.Job(ctx, "web", api.QueryOptions{})
				if err = errors.Join(err, bad); err != nil || got.NodePool != c.in {
					t.Errorf("got %+v, %v; want it in pool %s", got, err, c.in)
				}
			})
		})
	}
}

func TestNamespaceLimitsAreChecked(t *testing.T) {
	for want, p := range map[string]state.NamespaceNodePools{
		"mutually exclusive": {Allowed: []string{}, Denied: []string{"gpu"}},
		"another default":    {Denied: []string{"*"}},
		"patterns":           {Allowed: []string{"gpu[12]"}},
	} {
		n := state.Namespace{Name: "shop", NodePoolConfiguration: &p}
		if err := n.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q in it", p, err, want)
		}
	}
}

func TestOnlyOperatorsCreateTrustedNamespaces(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for _, c := range []struct {
			token, namespace string
			want             bool
		}{{"developer", "com", false}, {"management", "prod", true}, {"management", "com", false}} {
			job := testJob(c.token, 1)
			job.Namespace = c.namespace
			_, err := h.as("c1", c.token).RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job},
				api.WriteOptions{Namespace: c.namespace})
			if err != nil || h.current().Namespace(c.namespace).MayShadowPublicNames() != c.want {
				t.Errorf("%+v: got %+v, %v", c, h.current().Namespace(c.namespace), err)
			}
		}
	})
}
