package runtime

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/state"
)

// TemplateCommand is the first argument with which the running program is started to render templates, if
// Config.ConfineTemplates is set. The program must then call TemplateMain and nothing else.
const TemplateCommand = templates.Command

// renderTimeout bounds a rendering in the agent's own process, and each read of a rendering in another.
const renderTimeout = 30 * time.Second

// TemplateMain is the process that renders templates. It returns the exit code.
func TemplateMain() int {
	return templates.Main(reflect.TypeFor[[]ServiceInstance](), reflect.TypeFor[[]ServiceEntry]())
}

// renderTemplate renders a template of an allocation. ErrUnavailable: try again.
func (r *Runner) renderTemplate(ctx context.Context, a *state.Alloc, t templates.Template,
	read func(ctx context.Context, function string, args []string) (any, error),
) (templates.Rendered, error) {
	if !r.cfg.ConfineTemplates {
		ctx, cancel := context.WithTimeout(ctx, renderTimeout)
		defer cancel()
		return t.Render(ctx, func(function string, args ...string) (any, error) { return read(ctx, function, args) })
	}
	owner := templates.Owner{Namespace: a.Namespace, Job: a.JobID}
	out, err := r.templates.Render(ctx, owner, t, func(function string, args ...string) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, renderTimeout)
		defer cancel()
		return read(ctx, function, args)
	})
	if errors.Is(err, templates.ErrWorker) || errors.Is(err, templates.ErrSlowReads) {
		err = fmt.Errorf("%w: %w", err, ErrUnavailable)
	}
	return out, err
}
