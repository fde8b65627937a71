package kubernetes

type podSpec struct {
	position
	Containers                    []container
	InitContainers                []container
	Volumes                       []volume
	RestartPolicy                 string
	TerminationGracePeriodSeconds *int
	ActiveDeadlineSeconds         int
	Hostname                      dnsName
	Subdomain                     dnsName
	HostNetwork                   bool
	DNSPolicy                     string
	DNSConfig                     podDNSConfig
	HostAliases                   []hostAlias
	HostPID                       bool
	HostIPC                       bool
	SecurityContext               podSecurityContext
	ImagePullSecrets              []localObjectReference
	NodeName                      dnsName
	NodeSelector                  map[string]string
	Affinity                      affinity
	OS                            podOS
	TopologySpreadConstraints     []topologySpreadConstraint
	ServiceAccountName            dnsName
	ServiceAccount                dnsName
	AutomountServiceAccountToken  *bool
	EnableServiceLinks            *bool
}

type podOS struct {
	position
}

type podDNSConfig struct {
	position
	Nameservers []string
	Searches    []string
	Options     []nameValue
}

type hostAlias struct {
	position
	IP        string
	Hostnames []string
}

type nameValue struct {
	position
	Name  string
	Value string
}

type localObjectReference struct {
	position
	Name     dnsName
	Optional bool
}

type container struct {
	position
	Name            dnsName
	Image           string
	ImagePullPolicy string
	Command         []string
	Args            []string
	WorkingDir      string
	Env             []envVar
	EnvFrom         []envFromSource
	Ports           []containerPort
	Resources       resourceRequirements
	ResizePolicy    []containerResizePolicy
	VolumeMounts    []volumeMount
	StartupProbe    *probe
	ReadinessProbe  *probe
	LivenessProbe   *probe
	Lifecycle       lifecycle
	RestartPolicy   string
	SecurityContext securityContext
	Stdin           bool
	TTY             bool

	TerminationMessagePath string
}

type containerPort struct {
	position
	Name          string
	ContainerPort portNumber
	Protocol      string
	HostPort      portNumber
	HostIP        string
}

type envVar struct {
	position
	Name      string
	Value     string
	ValueFrom *envVarSource
}

type envVarSource struct {
	position
	ConfigMapKeyRef  *keySelector
	SecretKeyRef     *keySelector
	FieldRef         *objectFieldSelector
	ResourceFieldRef *resourceFieldSelector
}

type keySelector struct {
	position
	Name     dnsName
	Key      string
	Optional bool
}

type objectFieldSelector struct {
	position
	FieldPath string
}

type resourceFieldSelector struct {
	position
	Resource      string
	ContainerName dnsName
	Divisor       quantity
}

type envFromSource struct {
	position
	ConfigMapRef *localObjectReference
	SecretRef    *localObjectReference
	Prefix       string
}

type resourceRequirements struct {
	position
	Requests resourceList
	Limits   resourceList
}

type resourceList struct {
	position
	CPU     quantity
	Memory  quantity
	GPU     quantity
	Storage quantity
}

type containerResizePolicy struct {
	position
	RestartPolicy string
}

type probe struct {
	position
	Exec                *execAction
	HTTPGet             *httpGetAction
	TCPSocket           *tcpSocketAction
	GRPC                *grpcAction
	InitialDelaySeconds int
	PeriodSeconds       int
	TimeoutSeconds      int
	SuccessThreshold    int
	FailureThreshold    int
}

type execAction struct {
	position
	Command []string
}

type httpGetAction struct {
	position
	Port        string
	Path        string
	Scheme      string
	HTTPHeaders []nameValue
}

type tcpSocketAction struct {
	position
	Port string
}

type grpcAction struct {
	position
	Port    string
	Service string
}

type lifecycle struct {
	position
	PreStop    lifecycleHandler
	StopSignal string
}

type lifecycleHandler struct {
	position
	Exec  *execAction
	Sleep sleepAction
}

type sleepAction struct {
	position
	Seconds int
}

type podSecurityContext struct {
	position
	RunAsUser           *int
	RunAsGroup          *int
	RunAsNonRoot        *bool
	SeccompProfile      *securityProfile
	AppArmorProfile     *securityProfile
	FSGroup             *int
	SupplementalGroups  []int
	FSGroupChangePolicy string
	Sysctls             []nameValue
}

type securityContext struct {
	position
	RunAsUser                *int
	RunAsGroup               *int
	RunAsNonRoot             *bool
	Privileged               bool
	ReadOnlyRootFilesystem   bool
	Capabilities             capabilities
	AllowPrivilegeEscalation *bool
	ProcMount                string
	SeccompProfile           *securityProfile
	AppArmorProfile          *securityProfile
}

type capabilities struct {
	position
	Add  []string
	Drop []string
}

type securityProfile struct {
	position
	Type             string
	LocalhostProfile string
}
