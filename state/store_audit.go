package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// AuditName adds to an object such as "alloc ID" what identifies it once its row is gone: the job of an allocation, the
// namespace of a volume, the holder of a token or invitation, and the name of a node or image. It returns other objects
// unchanged.
func (s *Snapshot) AuditName(object string) string {
	switch noun, id, _ := strings.Cut(object, " "); noun {
	case "alloc":
		if a := s.Alloc(id); a != nil {
			return object + " of job " + a.Namespace + "/" + a.JobID
		}
	case "restart":
		if r := s.Restart(id); r != nil {
			return object + " of " + r.object()
		}
	case "volume":
		owner := s.VolumeOwner(id)
		return "volume " + owner.Namespaces()[0] + "/" + owner.Name
	case "token":
		if t := s.ACLTokenOf(id); t != nil {
			return object + s.auditHolder(t)
		}
	case "invitation":
		if i := tableOf[Invitation](s).get(id); i != nil {
			return object + " for " + cmp.Or(i.User, i.Role, "any node") + auditList(" with policies ", i.Policies)
		}
	case "node":
		if n := s.Node(id); n != nil {
			return object + " (" + n.Name + ")"
		}
		if n := s.TrustedNode(id); n != nil && n.Name != "" {
			return object + " (" + n.Name + ")"
		}
	case "image":
		if img := s.Image(id); img != nil {
			return object + auditList(" named ", img.Names)
		}
	}
	return object
}

func (s *Snapshot) auditHolder(t *ACLToken) string {
	name := t.Name
	if t.Owner != nil {
		name = cmp.Or(s.ACLToken(t.Owner.SecretHash), t).Name
	}

	text := " (" + t.Type + ")"
	if name != "" {
		text += fmt.Sprintf(" of %q", name)
	}
	return text + auditList(" with policies ", t.Policies) + auditList(" with roles ", t.Roles)
}

// auditList returns the first names after a label, or "" if there are none.
func auditList(label string, names []string) string {
	const maxBytes = 300 // so that the lists of one entry fit into maxTextBytes

	text := ""
	for i, name := range names {
		if i > 0 && len(text)+len(name) > maxBytes {
			return fmt.Sprintf("%s and %d more", text, len(names)-i)
		}
		text, label = text+label+name, ", "
	}
	return text
}

// auditObject names the object of a command, given the states before and after it. It builds on commandInfo.object,
// whose text cannot change.
func auditObject(cmd Command, object string, before, after *Snapshot) string {
	// While older servers exist, the text must equal theirs, or readers would get each entry twice.
	if before.Level() < feature.AuditNames {
		return object
	}

	if _, updates := cmd.(PutACLToken); updates {
		return after.AuditName(object)
	}
	if own := ownAuditObject(cmd, before); own != "" {
		return own
	}
	if name := before.AuditName(object); name != object {
		return name + auditRemark(cmd)
	}
	return cmp.Or(after.AuditName(object), "the cluster") + auditRemark(cmd)
}

// auditRemark tells apart the actions that share a command.
func auditRemark(cmd Command) string {
	switch c := cmd.(type) {
	case StopJob:
		if c.Purge {
			return " (purge)"
		}
	case RegisterJob:
		if c.Scales {
			return " (scale)"
		} else if c.Restore != nil {
			return " (with data)"
		}
	case RevertStack:
		if c.Restore != nil {
			return " (with data)"
		}
	case BeginRestart:
		if c.Restart.Rebalance {
			return " (rebalance)"
		}
	case SteerRestart:
		if c.Resume {
			return " (resume)"
		}
		return " (cancel)"
	case SetDrain:
		if c.Drain == nil {
			return " (off)"
		}
	case SetEligibility:
		return " (" + truncate(c.Eligibility, maxNameBytes) + ")"
	}
	return ""
}

// ownAuditObject names the object of a command whose commandInfo.object does not identify it, and returns "" otherwise.
func ownAuditObject(cmd Command, s *Snapshot) string {
	switch c := cmd.(type) {
	case ApplyJobs:
		return c.auditObject()
	case PutVariable:
		v := cmp.Or(c.Variable, &Variable{})
		return "variable " + v.Namespace + "/" + v.Path
	case DeleteVariable:
		return "variable " + c.Namespace + "/" + c.Path
	case RenewVariableLock:
		return "variable " + c.Namespace + "/" + c.Path
	case RemoveImage:
		if c.Ref.Name == "" {
			return s.AuditName("image " + c.Ref.Digest)
		}
		return strings.TrimSuffix(c.info().object, "@")
	case ConfigureIngress:
		if c.EntryPoint != nil {
			return "entry point " + c.EntryPoint.Name
		}
		return "tag prefix " + cmp.Or(c.Prefix, &TagPrefix{}).Name
	case NameRegion:
		return "region " + c.Name
	}
	return volumeAuditObject(cmd, s)
}

// volumeAuditObject is the part of ownAuditObject for volumes.
func volumeAuditObject(cmd Command, s *Snapshot) string {
	named := func(namespace, name string) string { return cmp.Or(namespace, NamespaceDefault) + "/" + name }
	switch c := cmd.(type) {
	case CreateVolume:
		v := cmp.Or(c.Volume, &Volume{})
		return "volume " + named(v.Namespace, v.Name)
	case PutCSIVolume:
		v := cmp.Or(c.Volume, &Volume{})
		return "volume " + named(v.Namespace, v.Name)
	case AdoptVolume:
		return "volume " + named(c.Namespace, c.Name)
	case StartRestore:
		return "volume " + named(c.Namespace, c.Name)
	case StartRestores:
		var names []string
		for _, r := range c.Restores {
			names = append(names, named(r.Namespace, r.Name))
		}
		return auditList("volumes ", names)
	case ClaimVolumes:
		return c.info().object + auditList(": ", c.Names)
	case AssignVolume:
		return s.AuditName("volume "+c.Key) + " to namespace " + c.Namespace
	case ShareVolume:
		if c.Revoke {
			return s.AuditName("volume "+c.Key) + auditList(" no longer with ", c.Namespaces)
		}
		return s.AuditName("volume "+c.Key) + auditList(" with ", c.Namespaces)
	case NoteCSISnapshot:
		return s.AuditName("volume "+c.Key) + " snapshot " + c.SnapshotID
	}
	return ""
}

func (c ApplyJobs) auditObject() string {
	var stack, jobs, stops, variables []string
	if c.Stack != "" {
		stack = []string{c.Namespace + "/" + c.Stack}
	}
	for _, a := range c.Jobs {
		j := cmp.Or(a.Job, &Job{})
		jobs = append(jobs, j.Namespace+"/"+j.ID)
	}
	for _, j := range c.Stops {
		stops = append(stops, j.Namespace+"/"+j.ID)
	}
	for _, put := range c.Variables {
		v := cmp.Or(put.Variable, &Variable{})
		variables = append(variables, v.Namespace+"/"+v.Path)
	}

	parts := []string{auditList("stack ", stack), auditList("job ", jobs), auditList("stop ", stops),
		auditList("variable ", variables)}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}
