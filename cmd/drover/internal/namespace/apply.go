package namespace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

const namespaceApplyHelp = `Create or update a namespace by name, from an HCL or JSON file, or from standard
input (-). Running a job in a namespace that does not exist also creates it.

--restricted configures the namespace for a team that is not trusted with the nodes.
Its jobs can run only containers, without host access, the host network or static
ports, with a priority of at most 50 and under a quota.

A new namespace rejects connections from the allocations of other namespaces, unless a
job lists them. --isolated=false, or isolated = false in a file, opens it. The setting
also applies to running jobs, and stays until you change it.

--short-names, or short_names = true in a file, lets names such as db.shop resolve in
other namespaces although they could be public ones. A namespace that is named like a
top-level domain needs it if it is restricted, or if no operator created it. The setting
stays until you change it.

A file replaces all other settings, and can set each limit individually:

  name  = "shop"
  quota = "shop"
  capabilities {
    enabled_task_drivers  = ["docker"]     # or disabled_task_drivers
    enabled_network_modes = ["bridge"]     # or disabled_network_modes
    static_ports          = ["8000-8099"]  # [] for none
    max_priority          = 50
    host_access           = false
  }
  node_pool_config {
    default = "shop"                       # replaces the pool "default"
    allowed = ["gpu-*"]                    # or denied
  }
  ingress {
    hosts = ["*.shop.example.com"]         # reserved for this namespace
    ports = [5432]
  }

Limits are checked when a job is registered, scaled up, reverted, started or
dispatched. A job that violates a new limit keeps running, and can be scaled down.`

// namespaceApplyOptions holds the flags of `namespace apply`.
type namespaceApplyOptions struct {
	description string
	quota       *string // nil if the flag is not given
	isolated    *bool   // likewise
	shortNames  *bool   // likewise
	restricted  bool
	ingress     namespaceIngress
}

func newNamespaceApply(a *cli.App) *cobra.Command {
	var f namespaceApplyOptions
	cmd := &cobra.Command{
		Use:   "apply <name|file>",
		Short: "Create or update a namespace",
		Long:  namespaceApplyHelp,
		Example: "  drover namespace apply --description=\"the web shop\" shop\n" +
			"  drover namespace apply --restricted shop\n  drover namespace apply shop.hcl",
		SuggestFor: []string{"create", "add", "update", "new"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return applyNamespace(ctx, a, c, args[0], &f)
		}),
	}
	cmd.Flags().StringVar(&f.description, "description", "", "description `text`")
	cmd.Flags().Func("quota", "`name` of the namespace's quota; \"\" for none", func(name string) error {
		f.quota = &name
		return nil
	})
	cmd.Flags().BoolVar(&f.restricted, "restricted", false, "apply the limits for an untrusted team")
	cmd.Flags().BoolFunc("isolated", "reject other namespaces, as a new namespace does", func(text string) error {
		isolated, err := strconv.ParseBool(text)
		f.isolated = &isolated
		return err
	})
	cmd.Flags().BoolFunc("short-names", "resolve SERVICE.NAMESPACE everywhere, even if it could be a public name",
		func(text string) error {
			allowed, err := strconv.ParseBool(text)
			f.shortNames = &allowed
			return err
		})
	f.ingress.addFlags(cmd)
	return cmd
}

func applyNamespace(ctx context.Context, a *cli.App, c *api.Client, arg string, f *namespaceApplyOptions) error {
	r, warnings, err := loadNamespace(ctx, a, c, arg)
	if err != nil {
		return err
	}

	n := r.Namespace
	n.Description = cmp.Or(f.description, n.Description)
	n.ShortNames = cmp.Or(f.shortNames, n.ShortNames)
	n.Ingress = f.ingress.merge(n.Ingress)
	if f.quota != nil {
		n.Quota = *f.quota
	}
	if f.isolated != nil {
		n.Isolated, r.isOpen = *f.isolated, !*f.isolated
	}
	if f.restricted {
		restrict(n, f.quota == nil)
	}
	if err := n.Validate(); err != nil {
		return fmt.Errorf("namespace %.100q: %w", n.Name, err)
	}
	if err := prepareQuota(ctx, a, c, n, f); err != nil {
		return err
	}
	old, _, _ := c.Namespace(ctx, n.Name, api.QueryOptions{}) // only for warnings
	put := c.PutNamespace
	if r.isOpen {
		put = c.PutOpenNamespace
	}
	if _, err := put(ctx, n, api.WriteOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Saved namespace %q.\n", n.Name)
	warnings = append(warnings, liftedLimits(old, r)...)
	if saved, _, err := c.Namespace(ctx, n.Name, api.QueryOptions{}); err == nil {
		warnings = append(warnings, saved.Warnings...)
	}
	for _, warning := range warnings {
		fmt.Fprintf(a.Err, "Warning: %s.\n", warning)
	}
	if f.restricted {
		fmt.Fprintf(a.Out, "To give a user access to only this namespace: drover invite --user <name> --namespace %s\n",
			n.Name)
	}
	return nil
}

// restrict applies the limits of a restricted namespace. It keeps static ports and a maximum priority that are already
// set.
func restrict(n *state.Namespace, needsQuota bool) {
	c := state.RestrictedCapabilities()
	if old := n.Capabilities; old != nil {
		c.DisabledTaskDrivers = old.DisabledTaskDrivers
		c.DisabledNetworkModes = old.DisabledNetworkModes
		if old.StaticPorts != nil {
			c.StaticPorts = old.StaticPorts
		}
		if old.MaxPriority != 0 {
			c.MaxPriority = old.MaxPriority
		}
	}
	n.Capabilities = c
	if n.Quota == "" && needsQuota {
		n.Quota = n.Name
	}
}

// prepareQuota checks that the quota given by --quota exists, and creates the quota of a restricted namespace. It does
// not check a quota that only a file names, which may be applied later.
func prepareQuota(ctx context.Context, a *cli.App, c *api.Client, n *state.Namespace, f *namespaceApplyOptions) error {
	if n.Quota == "" || (f.quota == nil && !f.restricted) {
		return nil
	}
	if _, _, err := c.Quota(ctx, n.Quota, api.QueryOptions{}); !errors.Is(err, api.ErrNotFound) {
		return err
	}
	if f.quota != nil {
		return fmt.Errorf("quota %q does not exist; create it first with `drover quota apply`", n.Quota)
	}
	if _, err := c.PutQuota(ctx, RestrictedQuota(n.Quota), api.WriteOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Created quota %q: see `drover quota status %s`.\n", n.Quota, n.Quota)
	return nil
}

// RestrictedQuota returns the initial quota of a restricted namespace.
func RestrictedQuota(name string) *state.Quota {
	return &state.Quota{Name: name, Limits: []state.QuotaLimit{{RegionLimit: state.QuotaResources{
		CPU: 4000, MemoryMB: 4096, DiskMB: 10240, Allocations: 20,
		Storage: state.QuotaStorage{VariablesMB: 10, HostVolumesMB: 10240},
	}}}}
}

// liftedLimits returns a warning if an update removes the namespace's isolation, such as when a file omits the limits.
func liftedLimits(old *api.NamespaceView, n *request) []string {
	if old == nil {
		return nil
	}
	confined := func(c *state.NamespaceCapabilities) bool { return c != nil && c.DisableHostAccess }
	var lifted []string
	if confined(old.Capabilities) && !confined(n.Capabilities) {
		lifted = append(lifted, "jobs in this namespace can now use host access")
	}
	if old.Quota != "" && n.Quota == "" {
		lifted = append(lifted, fmt.Sprintf("quota %q no longer applies to the namespace", old.Quota))
	}
	if old.Isolated && n.isOpen {
		lifted = append(lifted, "other namespaces can now connect to its allocations")
	}
	if len(lifted) == 0 {
		return nil
	}
	return []string{strings.Join(lifted, ", and ")}
}
