package kvd;

import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.Parser;
import com.google.protobuf.UnknownFieldSet;
import java.io.UncheckedIOException;
import java.util.stream.Stream;

/** An immutable protobuf message without generated code, so that the build needs no protoc. */
record Message(UnknownFieldSet fields) {
    static final Message EMPTY = new Message(UnknownFieldSet.getDefaultInstance());

    static Message of(ByteString bytes) {
        return new Message(parse(EMPTY.fields.getParserForType(), bytes));
    }

    static <T> T parse(Parser<T> parser, ByteString bytes) {
        try {
            return parser.parseFrom(bytes);
        } catch (InvalidProtocolBufferException e) {
            throw new UncheckedIOException("the member sent a malformed response", e);
        }
    }

    Message with(Field field, long value) {
        return with(field, UnknownFieldSet.Field.newBuilder().addVarint(value));
    }

    Message with(Field field, String value) {
        return with(field, ByteString.copyFromUtf8(value));
    }

    Message with(Field field, ByteString value) {
        return with(field, UnknownFieldSet.Field.newBuilder().addLengthDelimited(value));
    }

    private Message with(Field field, UnknownFieldSet.Field.Builder value) {
        return new Message(fields.toBuilder().addField(field.number(), value.build()).build());
    }

    long number(Field field) {
        var found = fields.getField(field.number());
        return Stream.concat(found.getVarintList().stream(), found.getFixed64List().stream())
                .findFirst().orElse(0L);
    }

    boolean flag(Field field) {
        return number(field) != 0;
    }

    String text(Field field) {
        return content(field).toStringUtf8();
    }

    Message message(Field field) {
        return of(content(field));
    }

    private ByteString content(Field field) {
        return fields.getField(field.number()).getLengthDelimitedList().stream()
                .findFirst().orElse(ByteString.EMPTY);
    }

    ByteString bytes() {
        return fields.toByteString();
    }
}
