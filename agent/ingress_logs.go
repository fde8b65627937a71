package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/ingress/proxy"
)

// IngressLogs writes this node's ingress access log to w.
func (a *Agent) IngressLogs(ctx context.Context, req api.IngressLogsRequest, w io.Writer) error {
	if a.client == nil {
		return api.NewError(api.CodeInvalid, "specify a worker node; `drover node status` lists them",
			"node %s has only the server role and does not serve ingress traffic", a.cfg.Name)
	}
	file, err := a.client.AccessLog()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // no requests yet
	}
	if err != nil {
		return fmt.Errorf("open the access log: %w", err)
	}
	defer file.Close()
	lines := proxy.Lines{Namespace: req.Namespace, Service: req.Service, Status: req.Status, Last: req.Tail,
		Follow: req.Follow}
	if req.Namespace == api.AllNamespaces {
		lines.Namespace = ""
	}
	return lines.Read(ctx, file, w)
}
