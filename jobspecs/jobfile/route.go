package jobfile

import (
	"math"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// Route is what the port, the check and the host names of a new job add to its file.
type Route struct {
	Service, Task string // the blocks within those of the service and the task
	Warnings      []string
}

// CheckRoute returns an error if a setting of NewRoute is invalid, regardless of the others.
func CheckRoute(s deploy.JobSettings) error { return validateService(&s) }

// NewRoute writes a route for a job file that another package generates.
func NewRoute(s deploy.JobSettings) (Route, error) {
	e := &editor{
		JobSettings: s, level: math.MaxInt, job: &state.Job{}, group: &state.TaskGroup{}, task: &state.Task{},
	}
	e.group.Networks = []state.Network{{Mode: state.NetworkBridge}}
	e.groupBlock, e.taskBlock = block{hclwrite.NewBlock("group", nil), e}, block{hclwrite.NewBlock("task", nil), e}
	if err := errs.First(CheckRoute(s), e.editService()); err != nil {
		return Route{}, err
	}

	service := e.groupBlock.existing("service")
	return Route{Service: service.inner(), Task: e.taskBlock.inner(), Warnings: e.warnings}, nil
}

// inner returns the text of the nested blocks.
func (b block) inner() string {
	var texts []string
	for _, inner := range b.Body().Blocks() {
		texts = append(texts, strings.TrimSpace(string(inner.BuildTokens(nil).Bytes())))
	}
	return strings.Join(texts, "\n\n")
}
