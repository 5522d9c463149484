package kvd;

import io.etcd.jetcd.api.MemberListResponse;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.stream.Stream;

/** The identity and the members of the client's cluster. Only the control thread changes them. */
final class Cluster {
    private final Login login;
    private final List<Connection> admitted = new ArrayList<>();
    private volatile List<Endpoint> discovered = List.of();
    private volatile Endpoint preferred; // of the newest connection
    private volatile Message admittedHistory = Message.EMPTY;
    private long origin;
    private long minimumRank;
    private long currentRank;

    Cluster(Login login) {
        this.login = login;
    }

    Login login() {
        return login;
    }

    /** The ListTimelinesResponse of the newest connection; empty before the first. */
    Message history() {
        return admittedHistory;
    }

    boolean isKnown() {
        return preferred != null;
    }

    /** The endpoint that failed is last, because it may pass a probe and fail the call again. */
    List<Endpoint> candidates(Endpoint failed) {
        return Stream.of(Stream.ofNullable(preferred).toList(), login.endpoints(), discovered)
                .flatMap(List::stream).distinct()
                .sorted(Comparator.comparing(endpoint -> endpoint.equals(failed))).toList();
    }

    /** Throws unless the history belongs to this cluster or to a recovery of it. */
    void admit(Connection connection, Message history) {
        long itsOrigin = history.message(Field.LIST_TIMELINES_RESPONSE_TIMELINES)
                .number(Field.TIMELINES_ORIGIN);
        Message succession = history.message(Field.LIST_TIMELINES_RESPONSE_SUCCESSION);
        long rank = succession.number(Field.SUCCESSION_RANK);
        require(itsOrigin != 0, "the cluster has not reached cluster version 6");
        require(origin == 0 || itsOrigin == origin, "the address now belongs to another cluster");
        require(rank >= Math.max(minimumRank, login.recordedRank(itsOrigin)),
                "a recovery has replaced this cluster; to return to it deliberately, delete the "
                + "login directory's recovery.json and restart with only its endpoints");
        admitted.removeIf(Connection::isClosed);
        if (rank != currentRank) {
            disconnect(); // a grant or a renewal from the previous cluster must not count
        }
        if (!succession.flag(Field.SUCCESSION_TEST_COPY)) {
            minimumRank = rank;
        }
        admittedHistory = history;
        origin = itsOrigin;
        currentRank = rank;
        preferred = connection.endpoint();
        admitted.add(connection);
    }

    private static void require(boolean condition, String refusal) {
        if (!condition) {
            throw Status.UNAVAILABLE.withDescription(refusal).asRuntimeException();
        }
    }

    void discover(Endpoint source, MemberListResponse members) {
        String scheme = login.tls() == null ? "http://" : "https://";
        discovered = members.getMembersList().stream()
                .filter(member -> !member.getIsLearner())
                .flatMap(member -> member.getClientURLsList().stream())
                .filter(url -> url.startsWith(scheme))
                .flatMap(url -> Endpoint.parse(url).stream())
                .filter(endpoint -> endpoint.isUsableVia(source)).toList();
    }

    void disconnect() {
        admitted.forEach(Connection::close);
    }
}
