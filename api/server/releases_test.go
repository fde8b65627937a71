package server

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/internal/appview"
	"github.com/drover-io/drover/state"
)

// Releases returns the fixtures of the routes of releases.
func (fixtureSets) Releases() map[string]fixture {
	updated := func(m *matrix) string { return m.h.updatedJob("notes") }
	return map[string]fixture{
		"release.list": {id: updated, unknown: api.CodeNotFound},
		"release.plan": {id: updated, unknown: api.CodeNotFound, query: "to=0"},
	}
}
