package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/traefikfile"
	"github.com/drover-io/drover/state"
)

func newIngressConfig(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("config", "Store Traefik's dynamic configuration, for middlewares such as auth@file",
		"  drover ingress config put dynamic.yml\n  drover ingress config list",
		newIngressConfigPut(a), newIngressConfigList(a), newIngressConfigGet(a), newIngressConfigDelete(a))
}

// configUpload holds the flags of `ingress config put`.
type configUpload struct {
	app      *cli.App
	name     string
	includes map[string]string // local paths, by the path in the configuration
	force    bool
}

func newIngressConfigPut(a *cli.App) *cobra.Command {
	u := &configUpload{app: a}
	cmd := &cobra.Command{
		Use:   "put <path>...",
		Short: "Store or replace a Traefik dynamic configuration",
		Long: `Store each YAML or TOML file, or each directory of such files, under its base name. Routes
can then use its middlewares and TLS options, and follow later changes without a deployment.

The files that usersFile, caFiles and forwardAuth.tls name are read now and stored too.`,
		Example: `  drover ingress config put dynamic.yml
  drover ingress config put /etc/traefik/dynamic/
  drover ingress config put dynamic.toml --include /secrets/users=htpasswd`,
		SuggestFor: []string{"apply", "set", "add", "import"},
		Args:       cli.RangeArgs(1, 200),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			requests := map[string]*api.TraefikConfigRequest{}
			for _, path := range args {
				name, req, err := u.read(path)
				if err != nil {
					return err
				}
				if requests[name] != nil {
					return fmt.Errorf("two paths would be stored as %q; store them separately, with --name", name)
				}
				requests[name] = req
			}
			for _, name := range slices.Sorted(maps.Keys(requests)) {
				done, err := c.PutTraefikConfig(ctx, name, requests[name], api.WriteOptions{})
				if err != nil {
					return err
				}
				writeConfigResult(a, done)
				fmt.Fprintf(a.Out, "Stored Traefik configuration %q. Middlewares: %s. TLS options: %s.\n", name,
					cmp.Or(strings.Join(done.Config.Middlewares, ", "), "none"),
					cmp.Or(strings.Join(done.Config.TLSOptions, ", "), "none"))
			}
			return nil
		}),
	}
	cmd.Flags().StringVar(&u.name, "name", "", "`name` of the configuration (default: the base name of the path)")
	cmd.Flags().StringToStringVar(&u.includes, "include", nil,
		"read a path in the configuration from another file, as `path=file` (repeatable)")
	cmd.Flags().BoolVar(&u.force, "force", false, "store the configuration even if that closes routes")
	return cmd
}

func writeConfigResult(a *cli.App, done *api.TraefikConfigResponse) {
	for _, warning := range done.Warnings {
		fmt.Fprintf(a.Err, "Warning: %s\n", warning)
	}
	for _, route := range done.Closed {
		fmt.Fprintf(a.Err, "Closed: %s\n", route)
	}
}

// read returns the request for a file or directory, with the files that it refers to.
func (u *configUpload) read(path string) (name string, req *api.TraefikConfigRequest, err error) {
	req = &api.TraefikConfigRequest{Files: map[string]string{}, Includes: map[string]string{}, Force: u.force}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", nil, err
	}
	local, err := configFiles(path)
	if err != nil {
		return "", nil, err
	}
	for key, file := range local {
		if req.Files[key], err = u.readText(file); err != nil {
			return "", nil, err
		}
	}
	_, _, err = traefikfile.Parse(req.Files, func(file, path string) (string, error) {
		text, err := u.include(filepath.Dir(local[file]), path)
		if other, seen := req.Includes[path]; seen && err == nil && other != text {
			return "", errors.New("another file uses this path for different content; use an absolute path")
		}
		req.Includes[path] = text
		return text, err
	})
	return cmp.Or(u.name, filepath.Base(absolute)), req, err
}

// readText returns the content of a file as UTF-8.
func (u *configUpload) readText(path string) (string, error) {
	return u.app.ReadText(path, state.MaxTraefikConfigBytes)
}

// configFiles returns the local paths of a file, or of the configuration files in a directory, by relative path.
func configFiles(path string) (map[string]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return map[string]string{filepath.Base(path): path}, nil
	}
	all := map[string]string{}
	err = fs.WalkDir(os.DirFS(path), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && name != "." && d.Name()[0] == '.' {
			return fs.SkipDir
		}
		if err == nil && !d.IsDir() && traefikfile.IsConfigFile(name) {
			all[name] = filepath.Join(path, name)
		}
		return err
	})
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("directory %s has no .yml, .yaml or .toml files", path)
	}
	return all, err
}

// include reads a file that a configuration in dir refers to. A relative path is looked up in dir, and then in the
// working directory.
func (u *configUpload) include(dir, path string) (string, error) {
	candidates := []string{path}
	if local, given := u.includes[path]; given {
		candidates[0] = local
	} else if !filepath.IsAbs(path) {
		candidates = []string{filepath.Join(dir, path), path}
	}
	for _, file := range candidates {
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			return u.readText(file)
		}
	}
	return "", fmt.Errorf("%s does not exist on this machine; name a copy with --include %s=FILE", candidates[0], path)
}

func newIngressConfigList(a *cli.App) *cobra.Command {
	type item = api.TraefikConfigListItem
	names := func(all []string) string { return cli.OrDash(strings.Join(all, ", ")) }
	return cli.NewListCommand(a, cli.ListCommand[item]{
		Short:        "List the stored configurations and what they define",
		Example:      "  drover ingress config list",
		SuggestFor:   []string{"ls", "status"},
		ExampleField: "Name",
		Queryable:    true,
		Fetch:        (*api.Client).TraefikConfigs,
		Empty:        "No Traefik configurations. Store one with: " + state.IngressConfigCommand,
		Name:         func(c item) string { return c.Name },
		Columns: []cli.Column[item]{
			{Header: "Name", Cell: func(c item) string { return c.Name }},
			{Header: "TLS Options", Cell: func(c item) string { return names(c.TLSOptions) }},
			{Header: "Middlewares", Cell: func(c item) string { return names(c.Middlewares) }},
			{Header: "Files", Wide: true, Cell: func(c item) string { return names(c.Files) }},
		},
	})
}

func newIngressConfigGet(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{.Name}}"}
	cmd := &cobra.Command{
		Use:               "get <name>",
		Short:             "Print the files of a stored configuration",
		Example:           "  drover ingress config get dynamic.yml",
		SuggestFor:        []string{"read", "show", "inspect"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeTraefikConfigs(a),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			config, _, err := c.TraefikConfig(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			return s.Print(a.Out, config, func(w io.Writer) error {
				var text strings.Builder
				for _, name := range slices.Sorted(maps.Keys(config.Files)) {
					if len(config.Files) > 1 {
						fmt.Fprintf(&text, "==> %s <==\n", name)
					}
					fmt.Fprintln(&text, strings.TrimSuffix(strings.ReplaceAll(config.Files[name], "\r\n", "\n"), "\n"))
				}
				_, err := io.WriteString(w, text.String())
				return err
			})
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func newIngressConfigDelete(a *cli.App) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:               "delete <name>",
		Short:             "Delete a stored configuration",
		Example:           "  drover ingress config delete dynamic.yml",
		SuggestFor:        []string{"rm", "remove"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeTraefikConfigs(a),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			done, err := c.DeleteTraefikConfig(ctx, args[0], force, api.WriteOptions{})
			if err != nil {
				return err
			}
			writeConfigResult(a, done)
			_, err = fmt.Fprintf(a.Out, "Deleted Traefik configuration %q.\n", args[0])
			return err
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete the configuration even if that closes routes")
	return cmd
}

func completeTraefikConfigs(a *cli.App) cobra.CompletionFunc {
	return cli.CompleteList(a, (*api.Client).TraefikConfigs, func(config api.TraefikConfigListItem) string {
		return config.Name
	})
}
