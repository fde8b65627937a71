// Command hello is the workload of the examples, the demo and the tests. It is a small HTTP server that responds with
// its allocation, node and version as JSON. Tests match its JSON keys and the lines that it prints.
//
// It is configured with environment variables:
//
//	HELLO_ADDR     listen address; default :$DROVER_PORT_http, or :8080
//	HELLO_VERSION  version to report; default 1
//	HELLO_NODE     node name to report; set it to "${node.unique.name}" in the job
//	HELLO_ASK      space-separated addresses of other hello servers, whose responses are included in each response
//	HELLO_CRASH    exit with an error after this time, such as 2s; default never
//	HELLO_MEMORY   MiB of memory to fill at the start; default none
//	HELLO_WORK     serve one request at a time and take this long for each, such as 50ms; default no limit
//	HELLO_TICK     print "line N" at this interval, such as 50ms; default never
//
// `hello check ADDRESS` is a health check for its image, which has no curl. It fails unless that server responds.
package main
