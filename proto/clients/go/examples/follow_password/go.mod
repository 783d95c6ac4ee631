module example.com/follow_password

go 1.19

require (
	conclave.invalid/conclave v0.0.0
	github.com/lib/pq v1.10.9
)

replace conclave.invalid/conclave => ../..
