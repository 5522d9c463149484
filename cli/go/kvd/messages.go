package kvd

// The parts of proto/api/lock.proto that the package uses. The protobuf runtime encodes these
// structs by their tags and registers nothing, so they cannot conflict with etcd's types or with
// stubs that the application generates.

const (
	modeShared = 1
	modeSlots  = 2
)

type lockOwner struct {
	Owner string `protobuf:"bytes,1,opt,name=owner,proto3"`
	Host  string `protobuf:"bytes,2,opt,name=host,proto3"`
	Pid   int64  `protobuf:"varint,3,opt,name=pid,proto3"`
}

type lockHold struct {
	Owner *lockOwner `protobuf:"bytes,7,opt,name=owner,proto3"`
}

type responseHeader struct {
	Revision int64 `protobuf:"varint,3,opt,name=revision,proto3"`
}

type acquireRequest struct {
	Name   []byte     `protobuf:"bytes,1,opt,name=name,proto3"`
	Lease  int64      `protobuf:"varint,2,opt,name=lease,proto3"`
	Hold   string     `protobuf:"bytes,3,opt,name=hold,proto3"`
	Mode   int32      `protobuf:"varint,4,opt,name=mode,proto3"`
	Slots  uint32     `protobuf:"varint,5,opt,name=slots,proto3"`
	Owner  *lockOwner `protobuf:"bytes,6,opt,name=owner,proto3"`
	WaitMs int64      `protobuf:"varint,7,opt,name=wait_ms,proto3"`
}

type acquireResponse struct {
	Header   *responseHeader `protobuf:"bytes,1,opt,name=header,proto3"`
	Acquired bool            `protobuf:"varint,2,opt,name=acquired,proto3"`
	Token    int64           `protobuf:"varint,3,opt,name=token,proto3"`
	Key      []byte          `protobuf:"bytes,4,opt,name=key,proto3"`
	Holder   *lockHold       `protobuf:"bytes,7,opt,name=holder,proto3"`
}

type releaseRequest struct {
	Name  []byte `protobuf:"bytes,1,opt,name=name,proto3"`
	Lease int64  `protobuf:"varint,2,opt,name=lease,proto3"`
	Hold  string `protobuf:"bytes,3,opt,name=hold,proto3"`
}

type releaseResponse struct {
	Released bool `protobuf:"varint,2,opt,name=released,proto3"`
}

// gRPC requires these methods of the messages that it sends and receives.

func (m *acquireRequest) Reset()        { *m = acquireRequest{} }
func (*acquireRequest) String() string  { return "AcquireRequest" }
func (*acquireRequest) ProtoMessage()   {}
func (m *acquireResponse) Reset()       { *m = acquireResponse{} }
func (*acquireResponse) String() string { return "AcquireResponse" }
func (*acquireResponse) ProtoMessage()  {}
func (m *releaseRequest) Reset()        { *m = releaseRequest{} }
func (*releaseRequest) String() string  { return "ReleaseRequest" }
func (*releaseRequest) ProtoMessage()   {}
func (m *releaseResponse) Reset()       { *m = releaseResponse{} }
func (*releaseResponse) String() string { return "ReleaseResponse" }
func (*releaseResponse) ProtoMessage()  {}
