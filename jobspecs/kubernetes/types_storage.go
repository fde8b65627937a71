package kubernetes

type configMap struct {
	position
	Metadata   objectMeta
	Data       map[string]string
	BinaryData map[string]string

	values map[string]string // Data and BinaryData, decoded
}

type secret struct {
	position
	Metadata   objectMeta
	Data       map[string]string
	StringData map[string]string

	values map[string]string // Data and StringData, decoded
	logins map[string]string // the items of registries/NAME
}

type volumeMount struct {
	position
	Name             dnsName
	MountPath        string
	ReadOnly         bool
	SubPath          string
	SubPathExpr      string
	MountPropagation string
}

type volume struct {
	position
	Name                  dnsName
	EmptyDir              *emptyDirVolumeSource
	ConfigMap             *filesVolumeSource
	DownwardAPI           *filesVolumeSource
	Secret                *filesVolumeSource
	Projected             *projectedVolumeSource
	PersistentVolumeClaim *claimVolumeSource
	HostPath              *hostPathVolumeSource
	NFS                   *nfsVolumeSource
}

type emptyDirVolumeSource struct {
	position
	Medium    string
	SizeLimit quantity
}

type filesVolumeSource struct {
	position
	Name        dnsName
	SecretName  dnsName
	Items       []keyToPath
	DefaultMode *int
	Optional    bool
}

type keyToPath struct {
	position
	Path             string
	Mode             *int
	Key              string
	FieldRef         *objectFieldSelector
	ResourceFieldRef *resourceFieldSelector
}

type projectedVolumeSource struct {
	position
	Sources     []volumeProjection
	DefaultMode *int
}

type volumeProjection struct {
	position
	ConfigMap           *filesVolumeSource
	Secret              *filesVolumeSource
	DownwardAPI         *filesVolumeSource
	ServiceAccountToken *tokenProjection
}

type tokenProjection struct {
	position
}

type claimVolumeSource struct {
	position
	ClaimName dnsName
	ReadOnly  bool
}

type hostPathVolumeSource struct {
	position
	Path string
	Type string
}

type nfsVolumeSource struct {
	position
	Server   string
	Path     string
	ReadOnly bool
}

type persistentVolumeClaimSpec struct {
	position
	Resources        resourceRequirements
	AccessModes      []string
	VolumeName       dnsName
	Selector         *labelSelector
	StorageClassName *string

	volume *persistentVolumeSpec // that it is bound to
}

type persistentVolumeSpec struct {
	position
	HostPath         *hostPathVolumeSource
	Local            *hostPathVolumeSource
	NodeAffinity     volumeNodeAffinity
	NFS              *nfsVolumeSource
	CSI              *csiVolumeSource
	MountOptions     []string
	ClaimRef         *objectReference
	StorageClassName string
	Capacity         resourceList
	AccessModes      []string
}

type volumeNodeAffinity struct {
	position
	Required nodeSelector
}

type csiVolumeSource struct {
	position
	Driver             string
	VolumeAttributes   map[string]string
	NodeStageSecretRef objectReference
	ReadOnly           bool
}
