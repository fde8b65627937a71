package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewAlertCommand returns the alert command.
func NewAlertCommand(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("alert", "Configure, test and list alerts",
		"  drover alert configure --webhook https://hooks.example.com/T1/B2\n  drover alert test",
		newAlertConfigure(a), newAlertList(a), newAlertStatus(a), newAlertTest(a))
}

func newAlertConfigure(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "configure",
		Short: "Set or remove the cluster's webhook and heartbeat URL",
		Long: `Store the webhook that receives alerts, and the heartbeat URL that the leader requests
every 30 seconds while the cluster can commit. A setting that you omit is kept. A stored
webhook takes precedence over server.webhook in the agents' configuration.

The URLs are secrets, and cannot be read back. Use - to read one from standard input.`,
		Example: "  drover alert configure --webhook https://hooks.example.com/T1/B2\n" +
			"  drover alert configure --heartbeat https://monitor.example.com/ping/4f9c\n" +
			"  drover alert configure --remove-heartbeat",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // the usual error would repeat the URL
				return errors.New("`drover alert configure` takes no arguments; use --webhook or --heartbeat")
			}
			return nil
		},
	}
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
		webhook, webhookErr := alertURLFlag(a, cmd, "webhook")
		heartbeat, heartbeatErr := alertURLFlag(a, cmd, "heartbeat")
		if err := errors.Join(webhookErr, heartbeatErr); err != nil {
			return err
		}
		if webhook == nil && heartbeat == nil {
			return errors.New("specify --webhook, --heartbeat, --remove-webhook or --remove-heartbeat; " +
				"`drover alert status` shows the settings")
		}
		return configureAlerts(ctx, a.Out, c, &api.AlertSettingsRequest{Webhook: webhook, Heartbeat: heartbeat})
	})

	cmd.Flags().String("webhook", "", "`URL` that receives alerts")
	cmd.Flags().String("heartbeat", "", "`URL` of a service that notifies you when the requests stop")
	cmd.Flags().Bool("remove-webhook", false, "remove the stored webhook")
	cmd.Flags().Bool("remove-heartbeat", false, "remove the heartbeat URL")
	return cmd
}

// alertURLFlag returns the URL that the flags set for a receiver, "" if they remove it, or nil if they keep it.
func alertURLFlag(a *cli.App, cmd *cobra.Command, name string) (*string, error) {
	flag := cmd.Flag(name)
	remove, err := cmd.Flags().GetBool("remove-" + name)
	switch {
	case remove && flag.Changed:
		return nil, fmt.Errorf("specify only one of --%s and --remove-%[1]s", name)
	case remove:
		return new(""), nil
	case !flag.Changed:
		return nil, err
	}

	url := flag.Value.String()
	if url == "-" {
		text, err := a.ReadText("-", 2*api.MaxAlertURL)
		if err != nil {
			return nil, err
		}
		url = cli.FirstLine(text)
	}
	if url == "" { // an unset shell variable must not turn alerts off
		return nil, fmt.Errorf("the %s URL is empty; to remove it, use --remove-%[1]s", name)
	}
	return &url, nil
}

func configureAlerts(ctx context.Context, w io.Writer, c *api.Client, req *api.AlertSettingsRequest) error {
	before, err := c.AlertSettings(ctx)
	if err != nil {
		return err
	}
	if _, err := c.ConfigureAlerts(ctx, req, api.WriteOptions{}); err != nil {
		return err
	}

	fmt.Fprintln(w, "Saved the alert settings.")
	after, err := c.AlertSettings(ctx)
	if err != nil {
		return err
	}
	if old := before.Webhook; old != nil && old.Server != "" && after.Webhook != nil && after.Webhook.Server == "" {
		fmt.Fprintf(w, "The webhook in the configuration of server %s no longer receives alerts.\n", old.Server)
	}
	return printAlertSettings(w, after)
}

func newAlertStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Webhook"}
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show where alerts and heartbeats go",
		Example: "  drover alert status",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			settings, err := c.AlertSettings(ctx)
			if err != nil {
				return err
			}
			return s.Print(a.Out, settings, func(w io.Writer) error { return printAlertSettings(w, settings) })
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func printAlertSettings(w io.Writer, settings *api.AlertSettings) error {
	describe := func(r *api.AlertReceiver) string {
		switch {
		case r == nil:
			return "not configured"
		case r.Server != "":
			return cmp.Or(r.Origin, "configured") + " (in the configuration of server " + r.Server + ")"
		}
		return cmp.Or(r.Origin, "configured") + " (stored in the cluster)"
	}
	return cli.WriteKeyValues(w, "Webhook", describe(settings.Webhook), "Heartbeat", describe(settings.Heartbeat))
}

func newAlertList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Summary"}
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List open alerts, recent events and undelivered messages",
		Example: "  drover alert list",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			alerts, err := c.Alerts(ctx)
			if err != nil {
				return err
			}

			return cli.PrintList(a.Out, s, cli.List[api.Alert]{
				Items: alerts, Name: func(x api.Alert) string { return x.Key },
				Empty: "No alerts are open. Alerts require a webhook; `drover health` lists all problems.",
				Columns: []cli.Column[api.Alert]{
					{Header: "Name", Cell: func(x api.Alert) string { return x.Name }},
					{Header: "Namespace", Cell: func(x api.Alert) string {
						return cli.OrDash(x.Subject.Namespace)
					}},
					{Header: "Status", Cell: func(x api.Alert) string { return x.Status }},
					{Header: "Delivery", Cell: func(x api.Alert) string { return x.Delivery }},
					{Header: "Started", Cell: func(x api.Alert) string {
						return cli.Age(a.Out, x.StartsAt, time.Now())
					}},
					{Header: "Summary", Cell: func(x api.Alert) string { return x.Summary }},
					{Header: "Description", Wide: true, Cell: func(x api.Alert) string { return x.Description }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func newAlertTest(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Results"}
	cmd := &cobra.Command{
		Use:   "test",
		Short: "Send a test alert and a heartbeat",
		Long: `Make the leader send a test alert with its resolution, and a heartbeat, and show what
the receivers responded. The exit code is 1 if one of them failed, or none is configured.`,
		Example: "  drover alert test",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			res, err := c.TestAlerts(ctx)
			if err != nil {
				return err
			}

			err = s.Print(a.Out, res, func(w io.Writer) error { return printAlertTest(w, res) })
			failed := slices.ContainsFunc(res.Results, func(r api.AlertTestResult) bool { return r.Error != "" })
			if err == nil && failed {
				return cli.ExitCode(1)
			}
			return err
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func printAlertTest(w io.Writer, res *api.AlertTestResponse) error {
	var b strings.Builder
	for _, r := range res.Results {
		outcome := fmt.Sprintf("succeeded: the receiver responded with %d %s", r.Status, http.StatusText(r.Status))
		if r.Error != "" {
			outcome = "failed: " + r.Error
		}

		fmt.Fprintf(&b, "The %s test from server %s %s.\n", r.Receiver, res.Server, cli.OneLine(outcome))
		if r.Body != "" {
			fmt.Fprintf(&b, "  %s\n", cli.OneLine(r.Body))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
