package embedded

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/ttrpc"

	"github.com/drover-io/drover/internal/logs/lossy"
)

// lossyOutput puts pipes between containerd's task service and the log files. That service stops reading a container's
// output after one failed write, as on a full disk.
type lossyOutput struct {
	taskapi.TTRPCTaskService
	stops sync.Map // by container ID, the functions that end its copies
}

// RegisterTTRPC serves the task API.
func (s *lossyOutput) RegisterTTRPC(server *ttrpc.Server) error {
	taskapi.RegisterTTRPCTaskService(server, s)
	return nil
}

// Create creates a container whose log files are replaced with pipes.
func (s *lossyOutput) Create(ctx context.Context, r *taskapi.CreateTaskRequest) (*taskapi.CreateTaskResponse, error) {
	var stops []func()
	for _, path := range []*string{&r.Stdout, &r.Stderr} {
		if info, err := os.Stat(*path); err != nil || r.Terminal || !info.Mode().IsRegular() {
			continue
		}

		log, err := os.OpenFile(*path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return nil, err
		}
		pipe, stop, err := lossy.Pipe(log)
		if err != nil {
			return nil, errors.Join(err, log.Close())
		}
		defer pipe.Close() // the service opens it again

		*path = fmt.Sprintf("/proc/self/fd/%d", pipe.Fd())
		stops = append(stops, stop)
	}

	resp, err := s.TTRPCTaskService.Create(ctx, r)
	if err == nil {
		s.stops.Store(r.ID, stops)
	}
	return resp, err
}

// Delete deletes a process. It waits for the rest of a container's output, because the shim may exit next.
func (s *lossyOutput) Delete(ctx context.Context, r *taskapi.DeleteRequest) (*taskapi.DeleteResponse, error) {
	resp, err := s.TTRPCTaskService.Delete(ctx, r)
	if err != nil || r.ExecID != "" {
		return resp, err
	}

	if stops, found := s.stops.LoadAndDelete(r.ID); found {
		for _, stop := range stops.([]func()) {
			stop()
		}
	}
	return resp, nil
}
