package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newOperatorLogs(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("logs", "Manage the retention and forwarding of task logs",
		"  drover operator logs get-config\n  drover operator logs set-config --otlp-endpoint http://127.0.0.1:4318",
		newLogsGet(a),
		newLogsSet(a),
	)
}

func newLogsGet(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Endpoint"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "get-config",
		Short:   "Show the log configuration",
		Example: "  drover operator logs get-config\n  drover operator logs get-config --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			got, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.LogConfig, api.QueryMeta, error) { return c.LogConfig(ctx, q) })
			if err != nil {
				return err
			}
			return s.Print(a.Out, got, func(w io.Writer) error { return writeLogConfig(w, got) })
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writeLogConfig(w io.Writer, cfg *api.LogConfig) error {
	ca := "system"
	if cfg.CACert != "" {
		ca = "custom"
	}
	return cli.WriteKeyValues(w, "Retention", strconv.FormatBool(cfg.Retention),
		"OTLP Endpoint", cmp.Or(cfg.Endpoint, "none"),
		"OTLP Headers", cmp.Or(strings.Join(cfg.Headers, ", "), "none"), "OTLP CA", ca)
}

const logsSetHelp = `Update the log configuration. Settings without a flag are unchanged.

--retention controls whether servers keep the recent output of tasks, so that it can be
read while a node is down. It is on by default.

--otlp-endpoint makes every node forward the output of its tasks over OTLP/HTTP. A URL
without a path gets /v1/logs. Its host can be 127.0.0.1 for a collector on each node, or
SERVICE.NAMESPACE.drover.internal for a service in the cluster.

Header values are secrets, and cannot be read back. Use NAME=@FILE to read one from a
file, or NAME=- from standard input. When the endpoint's scheme, host or port changes,
set or remove each header in the same command.`

// logFlags are the flags of `operator logs set-config`.
type logFlags struct {
	retention, removeEndpoint, removeCA bool
	endpoint, caFile                    string
	headers, removeHeaders              []string
}

func newLogsSet(a *cli.App) *cobra.Command {
	var f logFlags
	cmd := &cobra.Command{
		Use:   "set-config",
		Short: "Update the log configuration",
		Long:  logsSetHelp,
		Example: "  drover operator logs set-config --otlp-endpoint https://otel.example.com:4318\n" +
			"  drover operator logs set-config --otlp-header Authorization=@auth.txt\n" +
			"  drover operator logs set-config --retention=false",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // the usual error would repeat a part of an unquoted header
				return errors.New("`drover operator logs set-config` takes no arguments; quote a header that " +
					"contains spaces, and write --retention=false with the equals sign")
			}
			return nil
		},
	}
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
		req, err := f.request(a, cmd.Flags().Changed)
		if err != nil {
			return err
		}
		if _, err := c.SetLogConfig(ctx, req, api.WriteOptions{}); err != nil {
			return err
		}

		fmt.Fprintln(a.Out, "Saved the log configuration.")
		cfg, _, err := c.LogConfig(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		if cfg.Endpoint != "" {
			fmt.Fprintln(a.Out, "`drover health` reports within a minute if nodes cannot deliver to the endpoint.")
		}
		return writeLogConfig(a.Out, cfg)
	})

	flags := cmd.Flags()
	flags.BoolVar(&f.retention, "retention", false, "keep recent output on the servers: true or false")
	flags.StringVar(&f.endpoint, "otlp-endpoint", "", "`URL` of an OTLP/HTTP receiver")
	flags.StringArrayVar(&f.headers, "otlp-header", nil, "request header as `NAME=VALUE` (repeatable)")
	flags.StringVar(&f.caFile, "otlp-ca-cert", "", "PEM `file` of the CA that verifies the receiver")
	flags.BoolVar(&f.removeEndpoint, "remove-otlp-endpoint", false, "stop forwarding, and remove the headers and CA")
	flags.StringArrayVar(&f.removeHeaders, "remove-otlp-header", nil, "remove the header with this `name` (repeatable)")
	flags.BoolVar(&f.removeCA, "remove-otlp-ca-cert", false, "verify the receiver with each node's CAs")
	return cmd
}

// request returns the changes that the flags ask for.
func (f *logFlags) request(a *cli.App, changed func(flag string) bool) (req *api.LogConfigRequest, err error) {
	var ca string
	if f.caFile != "" {
		if ca, err = a.ReadText(f.caFile, api.DefaultMaxBody); err != nil {
			return nil, err
		}
	}

	req = &api.LogConfigRequest{}
	if changed("retention") {
		req.Retention = &f.retention
	}
	if req.Endpoint, err = setOrRemove("otlp-endpoint", changed, f.endpoint, f.removeEndpoint); err != nil {
		return nil, err
	}
	if req.CACert, err = setOrRemove("otlp-ca-cert", changed, ca, f.removeCA); err != nil {
		return nil, err
	}
	if req.Headers, err = f.headerChanges(a); err != nil {
		return nil, err
	}

	if req.Retention == nil && req.Endpoint == nil && req.CACert == nil && len(req.Headers) == 0 {
		return nil, errors.New("nothing to set: use --retention, --otlp-endpoint, --otlp-header or --otlp-ca-cert")
	}
	return req, nil
}

// setOrRemove returns the value that a flag sets, "" if its --remove flag is given, or nil if the setting is kept.
func setOrRemove(flag string, changed func(string) bool, value string, remove bool) (*string, error) {
	switch {
	case remove && changed(flag):
		return nil, fmt.Errorf("specify only one of --%s and --remove-%[1]s", flag)
	case remove:
		return new(""), nil
	case !changed(flag):
		return nil, nil
	case value == "": // an unset shell variable must not remove a setting
		return nil, fmt.Errorf("--%s is empty; to remove the setting, use --remove-%[1]s", flag)
	}
	return &value, nil
}

// headerChanges returns api.LogConfigRequest.Headers. Its errors quote no part of a malformed header.
func (f *logFlags) headerChanges(a *cli.App) (map[string]string, error) {
	changes := map[string]string{}
	for _, name := range f.removeHeaders {
		changes[name] = ""
	}

	for _, header := range f.headers {
		name, value, _ := strings.Cut(header, "=")
		if path, fromFile := strings.CutPrefix(value, "@"); fromFile || value == "-" {
			text, err := a.ReadText(path, api.DefaultMaxBody)
			if err != nil {
				return nil, err
			}
			value = text
		}

		value = strings.TrimSpace(value)
		if strings.Trim(value, "=") == "" || strings.ContainsAny(name, ": ") { // such as bare Base64
			return nil, errors.New("--otlp-header takes NAME=VALUE, NAME=@FILE or NAME=-, with a non-empty value")
		}
		if _, duplicate := changes[name]; duplicate {
			return nil, fmt.Errorf("the header %s is given twice", name)
		}
		changes[name] = value
	}
	return changes, nil
}
