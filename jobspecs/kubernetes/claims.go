package kubernetes

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

const minCapacity = 16 * mebibyte

func checksum(s string) uint32 { return crc32.ChecksumIEEE([]byte(s)) }

// bindClaims gives each claim its PersistentVolume, if the input has one: first by name, and then the smallest match.
func (c *converter) bindClaims() {
	var free []*persistentVolumeSpec
	for _, pv := range each[persistentVolumeSpec](c, "PersistentVolume") {
		free = append(free, pv)
	}
	slices.SortStableFunc(free, func(a, b *persistentVolumeSpec) int {
		return cmp.Compare(a.Capacity.Storage, b.Capacity.Storage)
	})

	bind := func(matches func(*persistentVolumeClaimSpec, *persistentVolumeSpec) bool) {
		for o, claim := range each[persistentVolumeClaimSpec](c, "PersistentVolumeClaim") {
			if claim.volume != nil || !c.spend(claim.position, len(free)) {
				continue
			}
			if i := slices.IndexFunc(free, func(pv *persistentVolumeSpec) bool { return matches(claim, pv) }); i >= 0 {
				claim.volume = free[i]
				claim.volume.ClaimRef = &objectReference{Name: o.name, Namespace: o.namespace}
				free = slices.Delete(free, i, i+1)
			}
		}
	}
	bind((*persistentVolumeClaimSpec).isReserved)
	bind((*persistentVolumeClaimSpec).fits)
}

func (claim *persistentVolumeClaimSpec) isReserved(pv *persistentVolumeSpec) bool {
	if claim.VolumeName != "" {
		return string(claim.VolumeName) == pv.object.name
	}

	o, ref := claim.object, pv.ClaimRef
	return ref != nil && ref.Name == o.name && cmp.Or(ref.Namespace, o.namespace) == o.namespace
}

func (claim *persistentVolumeClaimSpec) fits(pv *persistentVolumeSpec) bool {
	unreserved := claim.VolumeName == "" && pv.ClaimRef == nil
	selected := claim.Selector == nil || claim.Selector.matches(pv.object.meta.Labels)
	lacksMode := func(mode string) bool { return !slices.Contains(pv.AccessModes, mode) }

	return unreserved && selected && valueOr(claim.StorageClassName, "") == pv.StorageClassName &&
		claim.Resources.Requests.Storage <= pv.Capacity.Storage && !slices.ContainsFunc(claim.AccessModes, lacksMode)
}

// expectsData reports whether an unbound claim is meant for an existing volume, so that a new one would be wrong.
func (c *converter) expectsData(claim *persistentVolumeClaimSpec) bool {
	class := valueOr(claim.StorageClassName, "")
	named := claim.VolumeName != "" && !claim.wasProvisioned()
	isStatic := claim.StorageClassName != nil && (class == "" || class == "manual") || c.staticClasses[class]
	return named || isStatic || claim.Selector != nil && !claim.Selector.matchesAll()
}

// wasProvisioned reports whether the claim was exported from a cluster that had created its volume.
func (claim *persistentVolumeClaimSpec) wasProvisioned() bool {
	o := claim.object
	exported := !isEmpty(o.root.field("status").node) || o.meta.Annotations["pv.kubernetes.io/bind-completed"] != ""
	return exported && strings.HasPrefix(string(claim.VolumeName), "pvc-")
}

// recordStaticClass remembers the storage classes whose volumes an administrator provides. It also sees the objects
// that the user omits, because their data exists all the same.
func (c *converter) recordStaticClass(o *object) {
	switch n := o.root.node; {
	case o.kind == "StorageClass" && textAt(n, "provisioner") == "kubernetes.io/no-provisioner":
		c.staticClasses[o.name] = true
	case o.kind == "PersistentVolume" && c.omitted[o.objectKey]:
		c.staticClasses[textAt(n, "spec", "storageClassName")] = true
	}
}

func (c *converter) resolveClaim(w *workload, ref *claimVolumeSource, v *podVolume) {
	name := string(ref.ClaimName)
	claim := refer[persistentVolumeClaimSpec](c, w, "PersistentVolumeClaim", ref.ClaimName)
	v.readOnly = ref.ReadOnly

	switch member := c.memberVolume(w, name); {
	case claim != nil && claim.volume != nil:
		c.resolvePersistentVolume(w, name, claim.volume, v)
	case member != "":
		v.block = &volumeBlock{source: member}
	case claim == nil:
		v.block = c.awaitedVolume(w.root, name, "PersistentVolumeClaim/"+name+" is not in the input")
	case c.expectsData(claim):
		v.block = c.awaitedVolume(claim.object.root, name, "its PersistentVolume is not in the input")
	default:
		v.block = c.poolVolume(name, claim)
	}

	switch {
	case claim == nil || v.block == nil:
	case slices.Contains(claim.AccessModes, "ReadWriteOncePod"):
		v.block.accessMode = "single-node-single-writer"
	case v.block.capacity > 0 && max(w.count, w.maxCount) > 1:
		v.block.accessMode = "single-node-multi-writer"
	}
}

// memberVolume returns the volume for a claim that a StatefulSet creates, such as data-db[0] for data-db-0, or "".
func (c *converter) memberVolume(user *workload, claim string) string {
	cut := strings.LastIndexByte(claim, '-')
	index, err := strconv.Atoi(claim[cut+1:])
	if err != nil || cut < 0 || !c.spend(user.root, len(c.workloads)) {
		return ""
	}

	for _, w := range c.workloads {
		creates := func(t manifest[persistentVolumeClaimSpec]) bool { return t.Metadata.Name+"-"+w.name == claim[:cut] }
		if w.stateful != nil && w.namespace == user.namespace &&
			slices.ContainsFunc(w.stateful.VolumeClaimTemplates, creates) {
			user.sources.add(w.object, use{via: user.claimName(claim)})
			return fmt.Sprintf("%s[%d]", claim[:cut], index)
		}
	}
	return ""
}

func (c *converter) resolveClaimTemplate(w *workload, template *persistentVolumeClaimSpec, v *podVolume) {
	name := v.name + "-" + w.name
	existing := c.memberVolumes(w, name, template)

	first := refer[persistentVolumeClaimSpec](c, w, "PersistentVolumeClaim", dnsName(name+"-0"))
	switch {
	case len(existing) == 1 && max(w.count, w.maxCount) == 1:
		c.resolvePersistentVolume(w, name+"-0", existing[0], v)
		return
	case len(existing) > 0 || c.expectsData(cmp.Or(first, template)):
		c.awaitedVolume(template.position, name+"[INDEX]", "existing PersistentVolumes cannot be assigned to members")
		v.block = &volumeBlock{source: name}
	default:
		v.block = c.poolVolume(name, cmp.Or(first, template))
	}
	v.block.perAlloc = true
}

// memberVolumes returns the PersistentVolumes in the input that the members of a StatefulSet could get.
func (c *converter) memberVolumes(w *workload, name string, template *persistentVolumeClaimSpec,
) (all []*persistentVolumeSpec) {
	if !c.spend(template.position, len(c.byKind["PersistentVolume"])) {
		return nil
	}

	for o, pv := range each[persistentVolumeSpec](c, "PersistentVolume") {
		ref := valueOr(pv.ClaimRef, objectReference{})
		index, hasPrefix := strings.CutPrefix(ref.Name, name+"-")
		isMember := hasPrefix && strings.Trim(index, "0123456789") == "" &&
			cmp.Or(ref.Namespace, w.namespace) == w.namespace

		if isMember || string(template.VolumeName) == o.name || !o.used && template.fits(pv) {
			all = append(all, pv)
			w.sources.add(o, use{via: w.claimName(name + "-0")})
		}
	}
	return all
}

func (c *converter) awaitedVolume(at position, name, reason string) *volumeBlock {
	c.note(at, reason+": the job waits for the volume "+name+", and starts as soon as it exists, even if it is empty; "+
		"use a share or a host volume, or run `drover volume create` and `drover volume import` while the "+
		"job is stopped")
	return &volumeBlock{source: name}
}

func (c *converter) poolVolume(name string, claim *persistentVolumeClaimSpec) *volumeBlock {
	requests := claim.Resources.Requests
	if requests.Storage == 0 {
		c.fail(requests.field("storage"), "is required", "set it to the size of the volume")
	}

	c.note(requests.field("storage"), "unless the volume exists, it is created empty in a node's storage pool, and "+
		"this size is enforced")
	if claim.StorageClassName != nil {
		c.note(claim.field("storageClassName"), "omitted: for other storage than a pool, create the volume first")
	}
	if slices.Contains(claim.AccessModes, "ReadWriteMany") || slices.Contains(claim.AccessModes, "ReadOnlyMany") {
		c.note(claim.field("accessModes"), "all users of a pool volume run on one node")
	}
	return &volumeBlock{source: name, capacity: max(requests.Storage, minCapacity)}
}

func (c *converter) resolvePersistentVolume(w *workload, name string, pv *persistentVolumeSpec, v *podVolume) {
	pv.object.used = true
	w.sources.add(pv.object, use{via: w.claimName(name)})
	w.nodeTerms = append(w.nodeTerms, pv.NodeAffinity.Required)

	var flags []string
	if len(pv.MountOptions) > 0 {
		flags = []string{"--options", c.mountOptions(pv)}
	}

	switch {
	case pv.HostPath != nil:
		v.hostPath = pv.HostPath
	case pv.Local != nil:
		v.hostPath = pv.Local
		v.hostPath.Type = "Directory"
		if w.pod.SecurityContext.FSGroup != nil {
			c.note(pv.Local.position, "fsGroup does not change a local volume; set its group and modes on the node")
		}
	case pv.NFS != nil:
		v.block = c.share(w, pv.NFS.position, name, "nfs", pv.NFS.address(), flags...)
		v.readOnly = v.readOnly || pv.NFS.ReadOnly
	case pv.CSI != nil:
		v.block = c.csiShare(w, name, pv.CSI, flags)
		v.readOnly = v.readOnly || pv.CSI.ReadOnly
	default:
		v.block = c.awaitedVolume(pv.object.root, name, "its source is omitted")
	}

	if v.hostPath != nil && flags != nil {
		c.note(pv.field("mountOptions"), "omitted: a bind mount has the options of the node's mount")
	}
}

// mountOptions returns the options of a share without its login, which must not be printed.
func (c *converter) mountOptions(pv *persistentVolumeSpec) string {
	options := slices.DeleteFunc(slices.Clone(pv.MountOptions), func(option string) bool {
		return strings.Contains(option, "pass") || strings.HasPrefix(option, "user")
	})
	if len(options) < len(pv.MountOptions) {
		c.note(pv.field("mountOptions"), "the login is omitted: store it in a variable, and pass that as --credentials")
	}
	return strings.Join(options, ",")
}

func (s *nfsVolumeSource) address() string { return s.Server + ":" + path.Join("/", s.Path) }

func (c *converter) csiShare(w *workload, name string, csi *csiVolumeSource, flags []string) *volumeBlock {
	attributes := csi.VolumeAttributes
	subdirectory := cmp.Or(attributes["subDir"], attributes["subdir"])

	switch csi.Driver {
	case "nfs.csi.k8s.io":
		nfs := nfsVolumeSource{Server: attributes["server"], Path: path.Join(attributes["share"], subdirectory)}
		return c.share(w, csi.position, name, "nfs", nfs.address(), flags...)
	case "smb.csi.k8s.io":
		if login := csi.NodeStageSecretRef.Name; login != "" {
			flags = append(flags, "--credentials", secretsPrefix+login)
		}
		return c.share(w, csi.position, name, "smb", "/"+path.Join("/", attributes["source"], subdirectory), flags...)
	}

	c.refuse(csi.position, "volumes of the CSI driver "+shorten(csi.Driver)+" are not converted",
		"register the volume as "+name+" with `drover volume register` and remove the field")
	return nil
}

// share returns the block for a network share, and reports how to create its volume.
func (c *converter) share(w *workload, at position, name, kind, address string, flags ...string) *volumeBlock {
	command := wording.Command("volume create", w.namespace, name)
	for _, word := range append([]string{"--type", kind, "--source", address}, flags...) {
		command += " " + wording.ShellQuote(word)
	}

	if c.spend(at, len(command)) {
		c.note(at, "the job waits for the network share "+name+": create its volume", command)
	}
	return &volumeBlock{kind: kind, source: name}
}
