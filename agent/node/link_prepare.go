package node

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// preparer is a Runner that prepares allocations. Its node must have the attribute state.AttrPrepares.
type preparer interface {
	Prepare([]runtime.PrepareOrder)
	Prepared() map[string]state.PreparationStatus
}

var _ preparer = (*runtime.Runner)(nil)

// prepare passes the node's preparations to the runner.
func (l *Link) prepare(all []api.PrepareOrder) {
	p, ok := l.runner.(preparer)
	if !ok {
		return
	}

	var orders []runtime.PrepareOrder
	for _, o := range all {
		as := runtime.Assigned{Alloc: o.Alloc, Job: o.Job, Volumes: o.Volumes, Images: o.Images}
		orders = append(orders, runtime.PrepareOrder{Assigned: as, Status: o.Status})
	}
	p.Prepare(orders)
}

// prepared returns the status of the preparations that the servers may not know yet.
func (l *Link) prepared() map[string]state.PreparationStatus {
	if p, ok := l.runner.(preparer); ok {
		return p.Prepared()
	}
	return nil
}
