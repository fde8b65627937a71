package access

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewContextCommand returns the `context` command.
func NewContextCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewGroupCommand("context", "Save and switch between cluster connections",
		`  drover context set prod --address https://10.0.0.1:4646 --ca-cert drover-ca.pem
  drover context use prod
  drover --context test job status`,
		newContextList(a), newContextUse(a), newContextSet(a), newContextShow(a), newContextDelete(a))
	cmd.Long = `Save and switch between cluster connections. A context stores an address and,
optionally, a CA certificate, a token, a namespace and a region. Flags and
environment variables take precedence over the context. A context discovers the
addresses of all servers, and commands fail over when a server is unreachable.

The easiest way to create a context is "drover login", with an invitation from
"drover invite --user". To create one by hand, you need a token and the output of
"drover operator ca cert".

Contexts are files that only you can read, in drover/contexts below ~/.config on Linux,
~/Library/Application Support on macOS, and %AppData% on Windows. A token is sent only
to the servers of its context.`
	return cli.SuggestFor(cmd, "contexts", "ctx", "config", "cluster", "profile")
}

// contextView is a context without its token.
type contextView struct {
	Name      string
	Current   bool
	Address   string
	Namespace string
	Region    string
	Group     string `json:",omitempty"`
	HasToken  bool
	HasCACert bool
	Servers   []string // discovered from the cluster
}

func newContextView(c cli.SavedContext, current string) contextView {
	return contextView{
		Name: c.Name, Current: c.Name == current, Address: c.Address, Namespace: c.Namespace, Region: c.Region,
		HasToken: c.Token != "", HasCACert: c.Authority != "", Servers: append([]string{}, c.Servers...),
		Group: c.Group,
	}
}

func newContextList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List contexts",
		Example:     "  drover context list",
		SuggestFor:  []string{"ls", "status", "get-contexts"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(*cobra.Command, []string) error {
			names, err := a.ContextNames()
			if err != nil {
				return err
			}
			current, err := a.ActiveContextName()
			if err != nil {
				return err
			}
			var views []contextView
			for _, name := range names {
				c, err := a.ReadContext(name)
				if err != nil {
					return err
				}
				views = append(views, newContextView(c, current))
			}
			grouped := slices.ContainsFunc(views, func(c contextView) bool { return c.Group != "" })
			return cli.PrintList(a.Out, s, cli.List[contextView]{
				Items: views, Name: func(c contextView) string { return c.Name },
				Empty: "No contexts. Create one with `drover login` or `drover context set <name> --address <URL>`.",
				Columns: []cli.Column[contextView]{
					{Header: "Current", Cell: func(c contextView) string { return currentMarker(c.Current) }},
					{Header: "Name", Cell: func(c contextView) string { return c.Name }},
					{Header: "Address", Cell: func(c contextView) string { return cli.OrDash(c.Address) }},
					{Header: "Namespace", Cell: func(c contextView) string { return cli.OrDash(c.Namespace) }},
					{Header: "Region", Cell: func(c contextView) string { return cli.OrDash(c.Region) }},
					{Header: "Token", Cell: func(c contextView) string { return cli.YesNo(c.HasToken) }},
					{Header: "Group", Wide: !grouped, Cell: func(c contextView) string {
						return cli.OrDash(c.Group)
					}},
				},
			})
		},
	}
	s.AddFlags(cmd)
	return cmd
}

func currentMarker(current bool) string {
	if current {
		return "*"
	}
	return ""
}

func newContextUse(a *cli.App) *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use:   "use <context>",
		Short: "Switch to a context",
		Example: `  drover context use prod
  drover context use --none   # switch back to the local agent`,
		SuggestFor:  []string{"use-context", "switch", "select"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			if none == (len(args) == 1) {
				return errors.New("specify either a context or --none\n  List contexts with `drover context list`")
			}
			if none {
				if err := a.SetCurrentContext(""); err != nil {
					return err
				}
				_, err := fmt.Fprintln(a.Out, "No longer using a context.")
				return err
			}
			c, err := a.ReadContext(args[0])
			if err != nil {
				return err
			}
			if err := a.SetCurrentContext(c.Name); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Switched to context %q (%s).\n", c.Name,
				cmp.Or(c.Address, "the local agent"))
			return err
		},
		ValidArgsFunction: a.CompleteContexts,
	}
	cmd.Flags().BoolVar(&none, "none", false, "stop using a context")
	return cmd
}

func newContextSet(a *cli.App) *cobra.Command {
	var use bool
	cmd := &cobra.Command{
		Use:   "set <context>",
		Short: "Create or update a context",
		Long: `Create or update a context. The flags --address, --namespace, --region, --token,
--ca-cert and --tls-server-name set its values; an empty value removes a setting.

A cluster created by "drover up" requires --ca-cert and --token. The CA certificate
is copied into the context. "--token -" reads the token from standard input, which
keeps it out of the process list.

--group and --region make the context the one for that region in a group. See
"drover region --help".`,
		Example: `  drover context set prod --address https://10.0.0.1:4646 --ca-cert drover-ca.pem
  drover context set prod --token - < token.txt
  drover context set prod --namespace shop --use`,
		SuggestFor:  []string{"add", "create", "new", "set-context"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return setContext(a, cmd, args[0], use)
		},
		ValidArgsFunction: a.CompleteContexts,
	}
	cmd.Flags().BoolVar(&use, "use", false, "switch to the context")
	cmd.Flags().String("group", "", "`name` of the group of contexts that --region selects from")
	return cmd
}

func setContext(a *cli.App, cmd *cobra.Command, name string, use bool) error {
	path, err := a.ContextPath(name)
	if err != nil {
		return err
	}
	if a.Token == "-" {
		text, err := a.ReadText("-", cli.MaxContextFileSize)
		if err != nil {
			return fmt.Errorf("read the token: %w", err)
		}
		a.Token = cli.FirstLine(text)
	}
	unlock, err := a.LockContexts()
	if err != nil {
		return err
	}
	defer unlock()
	c := cli.SavedContext{Name: name}
	if _, err := os.Stat(path); err == nil {
		if c, err = a.ReadContext(name); err != nil {
			return err
		}
	}
	changed, err := applyContextFlags(a, cmd, &c)
	if err != nil {
		return err
	}
	if !changed && !use {
		return fmt.Errorf("nothing to set: use --address, --namespace, --region, --token or --ca-cert\n"+
			"  See `%s --help`", cmd.CommandPath())
	}
	if err := checkGroup(a, c); err != nil {
		return err
	}
	if err := a.WriteContext(c); err != nil {
		return fmt.Errorf("write context %s: %w", name, err)
	}
	if use {
		if err := a.SetCurrentContext(name); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.Out, "Saved context %q.\n", name)
	if current, err := a.ActiveContextName(); err == nil && current != name {
		fmt.Fprintf(a.Out, "Switch to it with: drover context use %s\n", name)
	}
	return nil
}

// applyContextFlags applies the flags to c and reports whether any flag was set.
func applyContextFlags(a *cli.App, cmd *cobra.Command, c *cli.SavedContext) (changed bool, err error) {
	fs, address := cmd.Flags(), c.Address
	for flag, field := range map[string]*string{"address": &c.Address, "namespace": &c.Namespace, "region": &c.Region,
		"token": &c.Token, "tls-server-name": &c.ServerName, "group": &c.Group} {
		if f := fs.Lookup(flag); f != nil && f.Changed {
			changed = true
			*field = f.Value.String()
		}
	}
	if fs.Changed("token") {
		c.Invitation, c.InvitationID, c.Issuer = "", "", ""
	}
	if fs.Changed("ca-cert") || fs.Changed("ca-path") {
		ca, err := a.ExplicitCA(false)
		if err != nil {
			return false, err
		}
		changed = true
		c.Authority = cli.EncodeCertificates(ca.Certs)
		c.ClusterCA = ""
	}
	if c.Address != address { // the new address may belong to another cluster
		c.Servers = nil
		c.LastServer = ""
		c.ClusterID = ""
		c.ClusterCA = ""
	}
	if c.Address == "" || strings.HasPrefix(c.Address, "unix://") {
		_, err = api.New(api.Config{Addr: c.Address})
		return changed, err
	}
	urls, err := cli.ParseAddresses(c.Address, c.Authority != "")
	if c.Authority != "" {
		c.Address = strings.Join(urls, ",")
	}
	return changed, err
}

func newContextShow(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:         "show [context]",
		Short:       "Show a context, by default the current one",
		Example:     "  drover context show\n  drover context show prod",
		SuggestFor:  []string{"get", "inspect", "current", "current-context"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			current, err := a.ActiveContextName()
			if err != nil {
				return err
			}
			name := current
			if len(args) == 1 {
				name = args[0]
			}
			if name == "" {
				return errors.New("no context is in use\n  List contexts with `drover context list`")
			}
			c, err := a.ReadContext(name)
			if err != nil {
				return err
			}
			v := newContextView(c, current)
			return s.PrintNamed(a.Out, v, v.Name, func(w io.Writer) error {
				fields := []string{
					"Name", v.Name, "In Use", cli.YesNo(v.Current), "Address", cli.OrDash(v.Address),
					"Namespace", cli.OrDash(v.Namespace), "Region", cli.OrDash(v.Region), "Token",
					cli.YesNo(v.HasToken),
					"CA Cert", cli.YesNo(v.HasCACert), "Servers", cli.OrDash(strings.Join(v.Servers, ", ")),
				}
				if v.Group != "" {
					fields = append(fields, "Group", v.Group)
				}
				return cli.WriteKeyValues(w, fields...)
			})
		},
		ValidArgsFunction: a.CompleteContexts,
	}
	s.AddFlags(cmd)
	return cmd
}

func newContextDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "delete <context>",
		Short:       "Delete a context",
		Example:     "  drover context delete test",
		SuggestFor:  []string{"rm", "remove", "unset"},
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			path, err := a.ContextPath(args[0])
			if err != nil {
				return err
			}
			unlock, err := a.LockContexts()
			if err != nil {
				return err
			}
			defer unlock()
			if err := os.Remove(path); errors.Is(err, os.ErrNotExist) {
				return a.ContextNotFound(args[0])
			} else if err != nil {
				return err
			}
			current, err := a.CurrentContext()
			if err == nil && current == args[0] {
				err = a.SetCurrentContext("")
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Deleted context %q.\n", args[0])
			return err
		},
		ValidArgsFunction: a.CompleteContexts,
	}
}
