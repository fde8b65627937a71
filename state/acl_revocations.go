package state

import "slices"

// WithRevocations returns the unsealed state of a backup without the access that a later one has withdrawn. Nothing is
// added: a token, invitation, issuer or rule remains only if both states have it, and then grants what it did later.
// Sessions and login links are tokens too.
//
// Apart from the anonymous policy, which needs no token, policies and roles remain those of s. They may be the reason
// for the restore.
func (s *Snapshot) WithRevocations(later *Snapshot) *Snapshot {
	t := s.editBackup()

	keepCommon(t, s, later, func(row, newer *ACLToken) bool {
		row.Type, row.Roles = newer.Type, newer.Roles
		row.Policies, row.BuiltInCI = newer.Policies, newer.BuiltInCI
		return row.AccessorID == newer.AccessorID
	})
	keepCommon(t, s, later, func(row, newer *Invitation) bool {
		row.Uses = newer.Uses // or a revoked user could accept their invitation again
		return row.SecretHash == newer.SecretHash
	})
	keepCommon(t, s, later, func(row, newer *SSOIssuer) bool {
		row.Rules = slices.DeleteFunc(slices.Clone(newer.Rules), func(r SSORule) bool {
			return !slices.ContainsFunc(row.Rules, func(old SSORule) bool { return old.Conditions() == r.Conditions() })
		})
		return row.SameLogins(newer.SSOSettings)
	})

	policies := tableOf[ACLPolicy](t.next)
	if policies.get(PolicyAnonymous) != nil {
		if newer := tableOf[ACLPolicy](later).get(PolicyAnonymous); newer != nil {
			row := *newer
			row.CreateIndex = policies.get(PolicyAnonymous).CreateIndex
			policies.put(t, &row)
		} else {
			policies.remove(t, PolicyAnonymous)
		}
	}
	return t.next
}

// keepCommon removes the rows of s that later lacks. update changes a copy of each other row, and reports whether to
// keep it.
func keepCommon[R any](t *tx, s, later *Snapshot, update func(row, newer *R) bool) {
	all := tableOf[R](t.next)
	for old := range tableOf[R](s).all() {
		row, key := *old, all.key(old)
		if newer := tableOf[R](later).get(key); newer != nil && update(&row, newer) {
			all.put(t, &row)
		} else {
			all.remove(t, key)
		}
	}
}
