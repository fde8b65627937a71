package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// ids returns the container's user and group, each nil if the image determines it.
func (t *task) ids() (uid, gid *int) {
	own, pod := t.ct.SecurityContext, t.w.pod.SecurityContext
	return cmp.Or(own.RunAsUser, pod.RunAsUser), cmp.Or(own.RunAsGroup, pod.RunAsGroup)
}

func (t *task) user() string {
	own, pod := t.ct.SecurityContext, t.w.pod.SecurityContext
	nonRoot := valueOr(cmp.Or(own.RunAsNonRoot, pod.RunAsNonRoot), false)

	uid, gid := t.ids()
	switch {
	case uid == nil && nonRoot:
		t.note(own.field("runAsNonRoot"),
			"is not enforced: the task runs as the image's user; set runAsUser to be sure")
		return ""
	case uid == nil:
		return ""
	case *uid == 0 && nonRoot:
		t.fail(own.field("runAsUser"), "is 0, although runAsNonRoot is set", "change one of them")
	case gid != nil:
		return fmt.Sprintf("%d:%d", *uid, *gid)
	}
	return strconv.Itoa(*uid)
}

func (t *task) groups() (names []string) {
	pod := t.w.pod.SecurityContext
	ids := slices.Clone(pod.SupplementalGroups)
	if pod.FSGroup != nil {
		ids = append(ids, *pod.FSGroup)
	}
	if uid, gid := t.ids(); uid == nil && gid != nil {
		ids = append(ids, *gid)
		t.note(t.ct.SecurityContext.field("runAsGroup"), "is only a supplementary group, because runAsUser is not set")
	}

	for _, id := range ids {
		names = append(names, strconv.Itoa(id))
	}
	return unique(names)
}

// writeSecurity writes the container's privileges, and records those that nodes must allow.
func (t *task) writeSecurity(b *hclgen.Body) {
	own, pod := t.ct.SecurityContext, t.w.pod

	b.SetNonEmpty("group_add", t.groups())
	b.SetNonEmpty("readonly_rootfs", own.ReadOnlyRootFilesystem)
	b.SetNonEmpty("privileged", own.Privileged)
	if pod.HostPID {
		b.Set("pid_mode", "host")
	}
	if pod.HostIPC {
		b.Set("ipc_mode", "host")
	}
	if own.Privileged || pod.HostPID || pod.HostIPC {
		t.prereqs.Privileged = true
	}

	added := t.capabilityNames(own.Capabilities.field("add"), own.Capabilities.Add)
	for _, name := range added {
		if !slices.Contains(t.in.DefaultCaps, name) && !slices.Contains(t.prereqs.Caps, name) {
			t.prereqs.Caps = append(t.prereqs.Caps, name)
		}
	}
	b.SetNonEmpty("cap_add", added)
	b.SetNonEmpty("cap_drop", t.capabilityNames(own.Capabilities.field("drop"), own.Capabilities.Drop))
	b.SetNonEmpty("security_opt", t.securityOptions())

	sysctls := map[string]string{}
	for _, s := range pod.SecurityContext.Sysctls {
		sysctls[shorten(s.Name)] = t.value(s.position, literal(s.Value))
	}
	b.SetNonEmpty("sysctl", sysctls)
}

func (t *task) capabilityNames(at position, list []string) (names []string) {
	for _, name := range list {
		if taskconfig.KnownCap(name) {
			names = append(names, strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), "cap_"))
		} else {
			t.fail(at, shorten(name)+" is not a Linux capability", "write a name such as NET_ADMIN")
		}
	}
	return unique(names)
}

func (t *task) securityOptions() (options []string) {
	own, pod := t.ct.SecurityContext, t.w.pod.SecurityContext
	unconfine := func(name string) {
		options = append(options, name+"=unconfined")
		t.prereqs.Unconfined = true
	}

	if valueOr(own.AllowPrivilegeEscalation, true) {
		options = append(options, "no-new-privileges=false")
	}
	if own.ProcMount == "Unmasked" {
		unconfine("systempaths")
	}

	switch p := cmp.Or(own.SeccompProfile, pod.SeccompProfile, &securityProfile{}); p.Type {
	case "Unconfined":
		unconfine("seccomp")
	case "Localhost":
		t.refuse(p.position, "custom seccomp profiles are not supported", "use RuntimeDefault")
	}

	switch p := cmp.Or(own.AppArmorProfile, t.annotatedProfile(), pod.AppArmorProfile, &securityProfile{}); p.Type {
	case "Unconfined":
		unconfine("apparmor")
	case "Localhost":
		options = append(options, "apparmor="+shorten(p.LocalhostProfile))
	}
	return options
}

// annotatedProfile returns the AppArmor profile that the pod sets in the way of Kubernetes before 1.30, or nil.
func (t *task) annotatedProfile() *securityProfile {
	value := t.w.podMeta.Annotations["container.apparmor.security.beta.kubernetes.io/"+string(t.ct.Name)]
	if name, found := strings.CutPrefix(value, "localhost/"); found {
		return &securityProfile{Type: "Localhost", LocalhostProfile: name}
	}
	if value == "unconfined" {
		return &securityProfile{Type: "Unconfined"}
	}
	return nil
}
