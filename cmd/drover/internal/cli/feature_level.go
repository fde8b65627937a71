package cli

import (
	"errors"

	"github.com/drover-io/drover/api"
)

// IsUpgradePending reports whether the cluster rejected a request that it will support once it is upgraded.
func IsUpgradePending(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.RequiredLevel > 0
}
