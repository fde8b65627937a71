package operator

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// apiOptions holds the flags of `operator api`.
type apiOptions struct {
	method  string
	headers []string
	data    string
	filter  string
	dryRun  bool
	verbose bool
}

// maxAPIBody limits the request body of `operator api`, in bytes.
const maxAPIBody = 64 << 20

func newOperatorAPI(a *cli.App) *cobra.Command {
	var o apiOptions
	cmd := &cobra.Command{
		Use:   "api <path>",
		Short: "Send a request to the HTTP API",
		Long: `Send a request to the HTTP API and print the response. The request uses the same
address, token, namespace and region as other commands. With a body (-d), the default
method is PUT. "-d @FILE" reads the body from a file, and "-d -" from standard input.

Exit codes:
  0  the API responded with a 2xx status
  1  any other response`,
		Example: `  drover operator api /v1/jobs
  drover operator api -X DELETE '/v1/job/hello?purge=true'
  drover operator api --dryrun /v1/nodes`,
		SuggestFor: []string{"curl", "request", "raw"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.run(cmd, a, args[0])
		},
	}
	fs := cmd.Flags()
	fs.StringVarP(&o.method, "method", "X", "", "HTTP `method` (default GET, or PUT with a body)")
	fs.StringArrayVarP(&o.headers, "header", "H", nil, "`header` to send: \"Name: value\" (repeatable)")
	fs.StringVarP(&o.data, "data", "d", "", "request `body`; @FILE reads a file, and - reads standard input")
	fs.StringVar(&o.filter, "filter", "", "filter `expression` for lists")
	fs.BoolVar(&o.dryRun, "dryrun", false, "print the equivalent curl command and exit")
	fs.BoolVarP(&o.verbose, "verbose", "v", false, "print the status and headers to standard error")
	return cmd
}

func (o apiOptions) run(cmd *cobra.Command, a *cli.App, path string) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	req, err := o.request(cmd, a, c, path)
	if err != nil {
		return err
	}
	if o.dryRun {
		_, err := fmt.Fprintln(a.Out, "curl"+a.CurlTLSOptions()+strings.TrimPrefix(curlLine(req, o.data), "curl"))
		return err
	}
	res, err := c.RawDo(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // read-only
	if o.verbose {
		fmt.Fprintf(a.Err, "%s %s\n", res.Proto, res.Status)
		for _, name := range cli.SortedKeys(res.Header) {
			fmt.Fprintf(a.Err, "%s: %s\n", name, strings.Join(res.Header[name], ", "))
		}
	}
	out := a.Out // escaping does not change the value of JSON
	if res.StatusCode < 300 && !strings.Contains(res.Header.Get("Content-Type"), "json") {
		out = a.ByteStream(a.Out)
	}
	if _, err := io.Copy(out, res.Body); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	if res.StatusCode >= 300 {
		return cli.ExitError{Err: fmt.Errorf("%s %s: %s", req.Method, req.URL.Path, res.Status), Code: cli.ExitFailure}
	}
	return nil
}

// request builds the HTTP request from the flags.
func (o apiOptions) request(cmd *cobra.Command, a *cli.App, c *api.Client, path string) (*http.Request, error) {
	body, err := o.body(cmd, a)
	if err != nil {
		return nil, err
	}
	method := strings.ToUpper(o.method)
	switch {
	case method == "" && body != nil:
		method = http.MethodPut
	case method == "":
		method = http.MethodGet
	}
	if path, err = o.path(path); err != nil {
		return nil, err
	}
	header := http.Header{}
	for _, h := range o.headers {
		name, value, ok := strings.Cut(h, ":")
		if !ok || strings.TrimSpace(name) == "" {
			return nil, fmt.Errorf("invalid header %q: must be \"Name: value\"", h)
		}
		header.Add(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	return c.RawRequest(cmd.Context(), method, path, header, body)
}

// path returns the full API path, with --filter added to its query.
func (o apiOptions) path(path string) (string, error) {
	u, err := url.Parse(path)
	if err != nil {
		return "", fmt.Errorf("parse path: %w", err)
	}
	if u.Host != "" {
		return "", fmt.Errorf("specify only the path %s, and use --address %s://%s", u.RequestURI(), u.Scheme, u.Host)
	}
	if !strings.HasPrefix(u.Path, "/") {
		u.Path = "/" + u.Path
	}
	if !strings.HasPrefix(u.Path, "/v1/") && !strings.HasPrefix(u.Path, "/.well-known/") {
		u.Path = "/v1" + u.Path
	}
	if o.filter != "" {
		q := u.Query()
		q.Set("filter", o.filter)
		u.RawQuery = q.Encode()
	}
	return u.String(), nil
}

// body returns the request body, or nil if there is none.
func (o apiOptions) body(cmd *cobra.Command, a *cli.App) ([]byte, error) {
	switch {
	case !cmd.Flags().Changed("data"):
		return nil, nil
	case o.data == "-":
		return a.ReadInput("-", maxAPIBody)
	case strings.HasPrefix(o.data, "@"):
		return a.ReadInput(o.data[1:], maxAPIBody)
	}
	return []byte(o.data), nil
}

// curlLine returns the curl command that is equivalent to req. It refers to $DROVER_TOKEN instead of including the
// token.
func curlLine(req *http.Request, data string) string {
	words := []string{"curl", "-X", req.Method}
	for _, name := range cli.SortedKeys(req.Header) {
		for _, v := range req.Header[name] {
			if name == api.TokenHeader {
				words = append(words, "-H", `"`+name+`: $DROVER_TOKEN"`)
				continue
			}
			words = append(words, "-H", cli.ShellQuote(name+": "+v))
		}
	}
	if req.Body != nil && data != "" {
		if data == "-" {
			data = "@-"
		}
		words = append(words, "--data-binary", cli.ShellQuote(data))
	}
	return strings.Join(append(words, cli.ShellQuote(req.URL.String())), " ")
}
