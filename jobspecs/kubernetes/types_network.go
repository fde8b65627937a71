package kubernetes

type serviceSpec struct {
	position
	Selector                 map[string]string
	Ports                    []servicePort
	Type                     string
	ClusterIP                string
	ClusterIPs               []string
	PublishNotReadyAddresses bool
	SessionAffinity          string
	LoadBalancerSourceRanges []string
	LoadBalancerIP           string
	LoadBalancerClass        string

	blocks      []*serviceBlock // in the workloads that it selects
	restriction *string         // see restrictionOf; nil until a route needs it
}

type servicePort struct {
	position
	Port        portNumber
	TargetPort  string
	Name        dnsName
	Protocol    string
	NodePort    portNumber
	AppProtocol string
}

type ingressSpec struct {
	position
	IngressClassName string
	Rules            []ingressRule
	DefaultBackend   *ingressBackend
	TLS              []ingressTLS
}

type ingressTLS struct {
	position
	Hosts []string
}

type ingressRule struct {
	position
	Host string
	HTTP httpIngressRuleValue
}

type httpIngressRuleValue struct {
	position
	Paths []httpIngressPath
}

type httpIngressPath struct {
	position
	Path     string
	PathType string
	Backend  ingressBackend
}

type ingressBackend struct {
	position
	Service ingressServiceBackend
}

type ingressServiceBackend struct {
	position
	Name dnsName
	Port serviceBackendPort
}

type serviceBackendPort struct {
	position
	Name   dnsName
	Number portNumber
}

type httpRouteSpec struct {
	position
	ParentRefs []parentReference
	Hostnames  []string
	Rules      []httpRouteRule
}

type parentReference struct {
	position
	Name        dnsName
	Namespace   dnsName
	SectionName dnsName
}

type httpRouteRule struct {
	position
	Matches     []httpRouteMatch
	BackendRefs []httpBackendRef
}

type httpRouteMatch struct {
	position
	Path        httpPathMatch
	Headers     []httpValueMatch
	QueryParams []httpValueMatch
	Method      dnsName
}

type httpPathMatch struct {
	position
	Type  string
	Value string
}

type httpValueMatch struct {
	position
	Type  string
	Name  string
	Value string
}

type httpBackendRef struct {
	position
	Name      dnsName
	Namespace dnsName
	Port      portNumber
	Weight    *int
}

type networkPolicySpec struct {
	position
	PodSelector labelSelector
	PolicyTypes []string
	Ingress     []networkPolicyIngressRule
	Egress      []networkPolicyEgressRule
}

type networkPolicyIngressRule struct {
	position
	From  []networkPolicyPeer
	Ports []networkPolicyPort
}

type networkPolicyEgressRule struct {
	position
	To    []networkPolicyPeer
	Ports []networkPolicyPort
}

type networkPolicyPeer struct {
	position
	PodSelector       *labelSelector
	NamespaceSelector *labelSelector
}

type networkPolicyPort struct {
	position
	Port     string
	EndPort  portNumber
	Protocol string
}
