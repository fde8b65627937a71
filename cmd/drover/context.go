package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/clienttls"
)

func newContext(a *app) *cobra.Command {
	cmd := noun("context", "Save and switch between cluster connections",
		`  drover context set prod --address https://10.0.0.1:4646 --namespace shop
  drover context use prod
  drover --context test job status`,
		newContextList(a), newContextUse(a), newContextSet(a), newContextShow(a), newContextDelete(a))
	cmd.Long = `Save and switch between cluster connections. A context holds an address and, if
you like, a token, a namespace and a region. Flags and environment variables take
precedence over it. It learns the addresses of all servers, and uses another server
when one fails.

Contexts are files in ~/.config/drover/contexts that only you can read. A token is
only sent to the servers of its context.`
	return suggestFor(cmd, "contexts", "ctx", "config", "cluster", "profile")
}

// contextView is a context without its token.
type contextView struct {
	Name      string
	Current   bool
	Address   string
	Namespace string
	Region    string
	HasToken  bool
	HasCACert bool
	Servers   []string // learned from the cluster
}

func viewContext(c savedContext, current string) contextView {
	return contextView{
		Name: c.Name, Current: c.Name == current, Address: c.Address, Namespace: c.Namespace, Region: c.Region,
		HasToken: c.Token != "", HasCACert: c.Authority != "", Servers: append([]string{}, c.Servers...),
	}
}

func newContextList(a *app) *cobra.Command {
	s := output{example: "Name"}
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List contexts",
		Example:     "  drover context list",
		SuggestFor:  []string{"ls", "status", "get-contexts"},
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(0, 0),
		RunE: func(*cobra.Command, []string) error {
			names, err := a.contextNames()
			if err != nil {
				return err
			}
			current, err := a.nameInUse()
			if err != nil {
				return err
			}
			var views []contextView
			for _, name := range names {
				c, err := a.readContext(name)
				if err != nil {
					return err
				}
				views = append(views, viewContext(c, current))
			}
			return printList(a.out, s, list[contextView]{
				items: views, name: func(c contextView) string { return c.Name },
				empty: "No contexts. Create one with `drover context set <name> --address <URL>`.",
				columns: []column[contextView]{
					{head: "Current", cell: func(c contextView) string { return mark(c.Current) }},
					{head: "Name", cell: func(c contextView) string { return c.Name }},
					{head: "Address", cell: func(c contextView) string { return orDash(c.Address) }},
					{head: "Namespace", cell: func(c contextView) string { return orDash(c.Namespace) }},
					{head: "Region", cell: func(c contextView) string { return orDash(c.Region) }},
					{head: "Token", cell: func(c contextView) string { return yesNo(c.HasToken) }},
				},
			})
		},
	}
	s.addFlags(cmd)
	return cmd
}

func mark(yes bool) string {
	if yes {
		return "*"
	}
	return ""
}

func yesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func newContextUse(a *app) *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use:   "use <context>",
		Short: "Switch to a context",
		Example: `  drover context use prod
  drover context use --none   # back to the local agent`,
		SuggestFor:  []string{"use-context", "switch", "select"},
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			if none == (len(args) == 1) {
				return errors.New("name a context, or use --none\n  `drover context list` lists them")
			}
			if none {
				if err := a.setCurrentContext(""); err != nil {
					return err
				}
				_, err := fmt.Fprintln(a.out, "No longer using a context.")
				return err
			}
			c, err := a.readContext(args[0])
			if err != nil {
				return err
			}
			if err := a.setCurrentContext(c.Name); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.out, "Switched to context %q (%s).\n", c.Name,
				orElse(c.Address, "the agent of this machine"))
			return err
		},
		ValidArgsFunction: a.completeContexts,
	}
	cmd.Flags().BoolVar(&none, "none", false, "use no context")
	return cmd
}

func newContextSet(a *app) *cobra.Command {
	var use bool
	cmd := &cobra.Command{
		Use:   "set <context>",
		Short: "Create or change a context",
		Long: `Create a context, or change it. The flags --address, --namespace, --region, --token,
--ca-cert and --tls-server-name set its values; an empty value removes one. The CA
certificate is copied into the context. --token - reads the token from standard
input, which keeps it out of the process list.`,
		Example: `  drover context set prod --address https://10.0.0.1:4646
  drover context set prod --namespace shop --use
  drover context set prod --token - < token.txt
  drover context set prod --ca-cert drover-ca.pem`,
		SuggestFor:  []string{"add", "create", "new", "set-context"},
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.setContext(cmd, args[0], use)
		},
		ValidArgsFunction: a.completeContexts,
	}
	cmd.Flags().BoolVar(&use, "use", false, "switch to the context")
	return cmd
}

func (a *app) setContext(cmd *cobra.Command, name string, use bool) error {
	path, err := a.contextPath(name)
	if err != nil {
		return err
	}
	if a.token == "-" {
		data, err := a.readInput("-", maxContextFile)
		if err != nil {
			return fmt.Errorf("read the token: %w", err)
		}
		a.token = firstLine(string(data))
	}
	unlock, err := a.lockContexts()
	if err != nil {
		return err
	}
	defer unlock()
	c := savedContext{Name: name}
	if _, err := os.Stat(path); err == nil {
		if c, err = a.readContext(name); err != nil {
			return err
		}
	}
	changed, err := a.changeContext(cmd, &c)
	if err != nil {
		return err
	}
	if !changed && !use {
		return fmt.Errorf("nothing to set: use --address, --namespace, --region, --token or --ca-cert\n"+
			"  See `%s --help`", cmd.CommandPath())
	}
	if err := a.writeContext(c); err != nil {
		return fmt.Errorf("write context %s: %w", name, err)
	}
	if use {
		if err := a.setCurrentContext(name); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.out, "Saved context %q.\n", name)
	if current, err := a.nameInUse(); err == nil && current != name {
		fmt.Fprintf(a.out, "Switch to it with: drover context use %s\n", name)
	}
	return nil
}

// changeContext applies the flags to a context, and reports whether there were any.
func (a *app) changeContext(cmd *cobra.Command, c *savedContext) (changed bool, err error) {
	fs, address := cmd.Flags(), c.Address
	for flag, field := range map[string]*string{"address": &c.Address, "namespace": &c.Namespace, "region": &c.Region,
		"token": &c.Token, "tls-server-name": &c.ServerName} {
		if f := fs.Lookup(flag); f != nil && f.Changed {
			changed = true
			*field = f.Value.String()
		}
	}
	if fs.Changed("ca-cert") || fs.Changed("ca-path") {
		ca, err := a.namedCA(false)
		if err != nil {
			return false, err
		}
		changed = true
		c.Authority = clienttls.Encode(ca.certs)
		c.ClusterCA = ""
	}
	if c.Address != address { // it may be another cluster's
		c.Servers = nil
		c.LastServer = ""
		c.ClusterID = ""
		c.ClusterCA = ""
	}
	if c.Address == "" || strings.HasPrefix(c.Address, "unix://") {
		_, err = api.New(api.Config{Addr: c.Address})
		return changed, err
	}
	urls, err := parseAddresses(c.Address, c.Authority != "")
	if c.Authority != "" {
		c.Address = strings.Join(urls, ",")
	}
	return changed, err
}

func newContextShow(a *app) *cobra.Command {
	s := output{example: "Name"}
	cmd := &cobra.Command{
		Use:         "show [context]",
		Short:       "Show a context, by default the current one",
		Example:     "  drover context show\n  drover context show prod",
		SuggestFor:  []string{"get", "inspect", "current", "current-context"},
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			current, err := a.nameInUse()
			if err != nil {
				return err
			}
			name := current
			if len(args) == 1 {
				name = args[0]
			}
			if name == "" {
				return errors.New("no context is in use\n  `drover context list` lists them")
			}
			c, err := a.readContext(name)
			if err != nil {
				return err
			}
			v := viewContext(c, current)
			return s.printNamed(a.out, v, v.Name, func(w io.Writer) error {
				return facts(w,
					"Name", v.Name, "In Use", yesNo(v.Current), "Address", orDash(v.Address),
					"Namespace", orDash(v.Namespace), "Region", orDash(v.Region), "Token", yesNo(v.HasToken),
					"CA Cert", yesNo(v.HasCACert), "Servers", orDash(strings.Join(v.Servers, ", ")),
				)
			})
		},
		ValidArgsFunction: a.completeContexts,
	}
	s.addFlags(cmd)
	return cmd
}

func newContextDelete(a *app) *cobra.Command {
	return &cobra.Command{
		Use:         "delete <context>",
		Short:       "Delete a context",
		Example:     "  drover context delete test",
		SuggestFor:  []string{"rm", "remove", "unset"},
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(1, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			path, err := a.contextPath(args[0])
			if err != nil {
				return err
			}
			unlock, err := a.lockContexts()
			if err != nil {
				return err
			}
			defer unlock()
			if err := os.Remove(path); errors.Is(err, os.ErrNotExist) {
				return a.noContext(args[0])
			} else if err != nil {
				return err
			}
			current, err := a.currentContext()
			if err == nil && current == args[0] {
				err = a.setCurrentContext("")
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.out, "Deleted context %q.\n", args[0])
			return err
		},
		ValidArgsFunction: a.completeContexts,
	}
}
