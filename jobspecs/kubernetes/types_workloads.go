package kubernetes

type manifest[T any] struct {
	position
	Metadata objectMeta
	Spec     T
}

type objectMeta struct {
	position
	Name        string
	Namespace   string
	Labels      map[string]string
	Annotations map[string]string
}

type labelSelector struct {
	position
	MatchLabels      map[string]string
	MatchExpressions []selectorRequirement
}

type selectorRequirement struct {
	position
	Key      string
	Operator string
	Values   []string
}

type deploymentSpec struct {
	position
	Template                manifest[podSpec]
	Replicas                *int
	Strategy                updateStrategy
	MinReadySeconds         int
	ProgressDeadlineSeconds int
}

type updateStrategy struct {
	position
	Type          string
	RollingUpdate rollingUpdate
}

type rollingUpdate struct {
	position
	MaxSurge       intOrPercent
	MaxUnavailable intOrPercent
}

type statefulSetSpec struct {
	position
	Template                             manifest[podSpec]
	Replicas                             *int
	ServiceName                          dnsName
	PodManagementPolicy                  string
	UpdateStrategy                       updateStrategy
	MinReadySeconds                      int
	VolumeClaimTemplates                 []manifest[persistentVolumeClaimSpec]
	PersistentVolumeClaimRetentionPolicy claimRetentionPolicy
	Ordinals                             statefulSetOrdinals
}

type claimRetentionPolicy struct {
	position
}

type statefulSetOrdinals struct {
	position
}

type daemonSetSpec struct {
	position
	Template        manifest[podSpec]
	UpdateStrategy  updateStrategy
	MinReadySeconds int
}

type jobSpec struct {
	position
	Template                manifest[podSpec]
	Completions             *int
	Parallelism             *int
	CompletionMode          string
	BackoffLimit            *int
	BackoffLimitPerIndex    *int
	ActiveDeadlineSeconds   int
	TTLSecondsAfterFinished *int
	Suspend                 bool
}

type cronJobSpec struct {
	position
	JobTemplate       manifest[jobSpec]
	Schedule          string
	TimeZone          string
	ConcurrencyPolicy string
	Suspend           bool
}

type podDisruptionBudgetSpec struct {
	position
	Selector       *labelSelector
	MinAvailable   intOrPercent
	MaxUnavailable intOrPercent
}

type horizontalPodAutoscalerSpec struct {
	position
	ScaleTargetRef                 objectReference
	MinReplicas                    *int
	MaxReplicas                    int
	Metrics                        []metricSpec
	TargetCPUUtilizationPercentage int
}

type metricSpec struct {
	position
	Resource *resourceMetricSource
}

type resourceMetricSource struct {
	position
	Name   string
	Target metricTarget
}

type metricTarget struct {
	position
	AverageUtilization int
	AverageValue       quantity
}

type objectReference struct {
	position
	Kind      string
	Name      string
	Namespace string
}

type namespace struct {
	position
	Metadata objectMeta
}

type serviceAccount struct {
	position
	Metadata                     objectMeta
	AutomountServiceAccountToken *bool
	ImagePullSecrets             []localObjectReference
}

type role struct {
	position
	Metadata objectMeta
	Rules    []policyRule
}

type policyRule struct {
	position
	Verbs []string
}

type roleBinding struct {
	position
	Metadata objectMeta
	Subjects []objectReference
	RoleRef  objectReference
}
