package auth

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// passwordReaders are api.CapReadPasswords and the capabilities whose holders can obtain a job's values anyway.
var passwordReaders = []api.Capability{
	api.CapReadPasswords, api.CapSubmitJob, api.CapAllocExec, api.CapReadFS, api.CapOperatorBackup,
}

// ReadsPasswords reports whether r allows reading the values that api.CapReadPasswords guards in a namespace.
func (r *Rights) ReadsPasswords(namespace string) bool {
	return slices.ContainsFunc(passwordReaders, func(c api.Capability) bool { return r.Allows(c, namespace) })
}

// ReadsAllPasswords reports whether ReadsPasswords is known to hold in every namespace.
func (r *Rights) ReadsAllPasswords() bool { return slices.ContainsFunc(passwordReaders, r.Everywhere) }

// ReadsNoPasswords reports whether ReadsPasswords holds in no namespace.
func (r *Rights) ReadsNoPasswords() bool { return !slices.ContainsFunc(passwordReaders, r.Somewhere) }

// ReadsTags reports whether r allows reading all tags of a namespace's services, as its own tasks may.
func (r *Rights) ReadsTags(namespace string) bool {
	return r.ReadsPasswords(namespace) || r.implicitIn(namespace)
}

// showsWholeJobs reports whether api.CapReadJob includes api.CapReadPasswords in a policy, as it does in Nomad and did
// when an older policy was stored. The proxy that has such a policy needs the password hashes in the tags.
func showsWholeJobs(p *state.ACLPolicy) bool {
	isStored := p.CreateIndex > 0
	return p.Semantics == state.SemanticsNomad || (isStored && p.WrittenAtLevel < feature.HiddenPasswords)
}
