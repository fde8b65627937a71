package artifacts

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/sources"
	"github.com/drover-io/drover/status/condition"
)

const (
	// minBudget lets two namespaces unpack at the same time.
	minBudget = 2 * maxUnpackMemory
	// fetchMemory and cloneMemory are estimates for a process that saves a file, and for one that runs git.
	fetchMemory = 32 << 20
	cloneMemory = 128 << 20
	// reportAfter is how long an artifact waits for memory before that becomes a condition of the node.
	reportAfter = 45 * time.Second
)

// Budget divides the memory for the artifacts of a node among namespaces.
type Budget struct {
	fetching, unpacking limit.Pool // separate, so that slow servers do not delay unpacking
}

// NewBudget returns an unused budget that suits the machine's memory.
func NewBudget() *Budget {
	size := max(minBudget, capped.AvailableMemory()/8)
	return &Budget{fetching: limit.Pool{Size: size}, unpacking: limit.Pool{Size: size}}
}

// Get fetches an artifact into dir, under the name runtime.Fetched. It waits while its namespace's share is used up.
func (b *Budget) Get(ctx context.Context, dir string, d runtime.Download) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the download timed out after %s", timeout))
	defer cancel()

	run := func(pool *limit.Pool, memory int, unpack bool) error {
		claim := limit.Claim{Pool: pool, Group: d.Namespace}
		defer claim.Release()

		for claim.Grow(ctx, memory, reportAfter) != nil {
			busy := fmt.Errorf("artifacts of namespace %s wait for memory that other artifacts use", d.Namespace)
			if ctx.Err() != nil {
				return fmt.Errorf("%w: %w", context.Cause(ctx), busy)
			}
			condition.Observe(ctx, state.ConditionRequestsLimited, d.Namespace, busy)
		}
		return runProcess(ctx, dir, d, unpack)
	}

	memory := fetchMemory
	if s, err := sources.Parse(d.Source, d.Options); err == nil && s.Kind == sources.Git { // the process reports err
		memory = cloneMemory
	}
	if err := run(&b.fetching, memory, false); !errors.Is(err, errPacked) {
		return err
	}
	return run(&b.unpacking, maxUnpackMemory, true)
}
