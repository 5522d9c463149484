package kvd

// Encodes and decodes the messages of proto/api/pipeline.proto.

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

const (
	maxItem    = 8 << 10 // bytes of a request and its metadata
	grpcPrefix = 5       // a flag, and the length of the message
)

var streamMethods = map[string]uint64{rangeMethod: 1, putMethod: 2, deleteMethod: 3, txnMethod: 4}

var errMalformed = errors.New("the member sent a malformed message")

// messageOf also accepts the generated types of clientv3 3.6.
func messageOf(m any) proto.Message {
	if modern, ok := m.(proto.Message); ok {
		return modern
	}
	return protoadapt.MessageV2Of(m.(protoadapt.MessageV1))
}

func appendNumber(to []byte, field protowire.Number, n uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(to, field, protowire.VarintType), n)
}

func appendBytes[T string | []byte](to []byte, field protowire.Number, value T) []byte {
	if len(value) == 0 {
		return to
	}
	return append(appendHead(to, field, len(value)), value...)
}

func appendHead(to []byte, field protowire.Number, size int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(to, field, protowire.BytesType), uint64(size))
}

// encodeCall returns a Request with one Call, or nil if it cannot be encoded. Such messages can be
// concatenated. size is that of the call's request.
func encodeCall(ctx context.Context, id uint32, call *keyCall, size int, token string) []byte {
	var buffer [512]byte
	fields := appendNumber(appendNumber(buffer[:0], 1, uint64(id)), 2, streamMethods[call.method])
	if deadline, ok := ctx.Deadline(); ok {
		fields = appendNumber(fields, 4, uint64(min(max(time.Until(deadline).Milliseconds(), 0)+1, math.MaxUint32)))
	}
	fields = appendBytes(appendBytes(appendBytes(fields, 5, token), 6, call.requestID), 7, call.fence)
	fields = appendHead(fields, 3, size)
	message := append(appendHead(make([]byte, 0, len(fields)+size+3), 1, len(fields)+size), fields...)
	message, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(message, messageOf(call.req))
	if err != nil {
		return nil
	}
	return message
}

func encodeCancel(id uint32) []byte { return appendBytes(nil, 1, appendNumber(nil, 1, uint64(id))) }

// eachField calls f with the number or the bytes of each field of a message, until f fails.
func eachField(message []byte, f func(field protowire.Number, number uint64, bytes []byte) error) error {
	for len(message) > 0 {
		var number uint64
		var bytes []byte
		field, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return errMalformed
		}
		switch message = message[n:]; kind {
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(message)
		case protowire.BytesType:
			bytes, n = protowire.ConsumeBytes(message)
		default:
			n = -1
		}
		if n < 0 {
			return errMalformed
		}
		if err := f(field, number, bytes); err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}

func decodeMaxCalls(message []byte) (n uint64, err error) {
	err = eachField(message, func(field protowire.Number, number uint64, _ []byte) error {
		if field == 2 {
			n = number
		}
		return nil
	})
	if n == 0 {
		return 0, errMalformed
	}
	return n, err
}

type reply struct {
	id            uint64
	part, message []byte
	last          bool
	code          codes.Code
}

func decodeReplies(message []byte, take func(reply) error) error {
	var r reply
	setField := func(field protowire.Number, number uint64, bytes []byte) error {
		switch field {
		case 1:
			r.id = number
		case 2:
			r.part = bytes
		case 3:
			r.last = number != 0
		case 4:
			r.code = codes.Code(number)
		case 5:
			r.message = bytes
		}
		return nil
	}
	return eachField(message, func(field protowire.Number, _ uint64, fields []byte) error {
		if r = (reply{}); field != 1 {
			return nil
		}
		if err := eachField(fields, setField); err != nil {
			return err
		}
		return take(r)
	})
}

// appendPart copies only a response that has several parts. It reserves the announced size, as gRPC does,
// up to that of the largest value.
func appendPart(response, part []byte) []byte {
	if response == nil {
		return slices.Clip(part)
	}
	if len(response) >= grpcPrefix {
		size := min(binary.BigEndian.Uint32(response[1:]), 2<<20)
		response = slices.Grow(response, max(grpcPrefix+int(size)-len(response), 0))
	}
	return append(response, part...)
}

func decodeResponse(response []byte, res any) error {
	if len(response) < grpcPrefix || int64(binary.BigEndian.Uint32(response[1:])) != int64(len(response)-grpcPrefix) ||
		proto.Unmarshal(response[grpcPrefix:], messageOf(res)) != nil {
		return status.Error(codes.Internal, errMalformed.Error())
	}
	return nil
}

// rawCodec passes on messages that are encoded already.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(*v.(*[]byte))}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}
