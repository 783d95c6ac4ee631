
// Append this file to your go.mod to build with Debian 12's library packages instead of a module proxy. The versions are
// placeholders that outrank every requirement, so that Go has nothing to look up.
require (
	github.com/golang/protobuf v1.999.0 // indirect
	golang.org/x/net v0.999.0 // indirect
	golang.org/x/sys v0.999.0 // indirect
	golang.org/x/text v0.999.0 // indirect
	google.golang.org/genproto v0.999.0 // indirect
	google.golang.org/grpc v1.999.0 // indirect
	google.golang.org/protobuf v1.999.0 // indirect
)

replace (
	github.com/golang/protobuf => /usr/share/gocode/src/github.com/golang/protobuf
	github.com/lib/pq => /usr/share/gocode/src/github.com/lib/pq
	golang.org/x/net => /usr/share/gocode/src/golang.org/x/net
	golang.org/x/sys => /usr/share/gocode/src/golang.org/x/sys
	golang.org/x/text => /usr/share/gocode/src/golang.org/x/text
	google.golang.org/genproto => /usr/share/gocode/src/google.golang.org/genproto
	google.golang.org/grpc => /usr/share/gocode/src/google.golang.org/grpc
	google.golang.org/protobuf => /usr/share/gocode/src/google.golang.org/protobuf
)
