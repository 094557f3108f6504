package import AdminServer
private import ClusterCore
private import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
private import TLS

/// A small HTTP/1.1 client: one request, one connection, one whole answer.
package enum HTTPClient {
    package struct Request: Sendable {
        package var method: String
        /// Path and query, percent-encoded.
        package var target: String
        /// Sent as JSON, unless a header says otherwise.
        package var body: [UInt8]?
        /// Added to the default headers, or replacing them.
        package var headers: [(name: String, value: String)]

        package init(
            method: String,
            target: String,
            body: [UInt8]? = nil,
            headers: [(name: String, value: String)] = []
        ) {
            self.method = method
            self.target = target
            self.body = body
            self.headers = headers
        }
    }

    package struct Reply: Sendable {
        package var status: Int
        package var headers: [(name: String, value: String)]
        package var body: [UInt8]
    }

    /// No complete response arrived.
    package struct Failure: Error, Hashable, Sendable, CustomStringConvertible {
        package var description: String
        /// Whether the time was up.
        package var isTimeout = false
        /// Whether the server accepted the connection, and then closed it or sent something other than HTTP.
        package var isRebuff = false
    }

    /// The longest answer, in bytes: the largest item that a node can be set to take.
    package static let bodyBytesMax = 128 << 20

    /// Sends a request and waits for the answer; everything within `milliseconds`.
    ///
    /// - Parameters:
    ///   - authority: the CA file for verifying a TLS server.
    ///   - serverName: what its certificate must cover; nil for the place's host.
    package static func send(
        _ request: Request,
        to place: AdminPlace,
        authority: String? = nil,
        serverName: String? = nil,
        milliseconds: Int
    ) async throws(Failure) -> Reply {
        var trusted: (TLSContext, host: String)?
        if case .secured(let address) = place {
            do throws(TLSError) {
                trusted = (try TLSContext(authority: authority), serverName ?? address.host)
            } catch {
                throw Failure(description: "\(error)")
            }
        }
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        let answered = loop.makePromise(of: Reply.self)
        let expiry = loop.scheduleTask(in: .milliseconds(Int64(milliseconds))) {
            answered.fail(Failure(description: "no response within \(milliseconds) ms", isTimeout: true))
        }
        let bootstrap = ClientBootstrap(group: loop)
            // Longer than the timeout above, which gives a better error message.
            .connectTimeout(.milliseconds(Int64(milliseconds) + 1000))
            .channelInitializer { [trusted] channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let (context, host) = trusted { try pipeline.addHandler(TLSHandler(context, to: host)) }
                    try pipeline.addHTTPClientHandlers()
                    try pipeline.addHandler(NIOHTTPClientResponseAggregator(maxContentLength: bodyBytesMax))
                    try pipeline.addHandler(ReplyHandler(answered))
                }
            }
        let connecting =
            switch place {
            case .address(let address), .secured(let address):
                bootstrap.connect(host: address.host, port: Int(address.port))
            case .socket(let path): bootstrap.connect(unixDomainSocketPath: path)
            }
        connecting.whenComplete { result in
            switch result {
            case .success(let channel):
                answered.futureResult.whenComplete { _ in channel.close(promise: nil) }
                write(request, to: channel)
            case .failure(let error): answered.fail(error)
            }
        }
        defer { expiry.cancel() }
        do {
            return try await answered.futureResult.get()
        } catch {
            let isRebuff = error is HTTPParserError || (error as? IOError)?.errnoCode == ECONNRESET
            throw error as? Failure ?? Failure(description: reason(error), isRebuff: isRebuff)
        }
    }

    private static func write(_ request: Request, to channel: any Channel) {
        // Uses the resolved address as the host, because a node may not know all of its DNS names.
        let address = channel.remoteAddress?.ipAddress ?? "localhost"
        var headers = HTTPHeaders([
            ("host", address.contains(":") ? "[\(address)]" : address), ("connection", "close"),
            ("accept", "application/json"),
        ])
        if let body = request.body {
            headers.add(name: "content-type", value: "application/json")
            headers.add(name: "content-length", value: String(body.count))
        }
        for (name, value) in request.headers { headers.replaceOrAdd(name: name, value: value) }
        let head = HTTPRequestHead(
            version: .http1_1,
            method: HTTPMethod(rawValue: request.method),
            uri: request.target,
            headers: headers
        )
        channel.write(HTTPClientRequestPart.head(head), promise: nil)
        if let body = request.body {
            channel.write(HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: body))), promise: nil)
        }
        channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
    }

    private static func reason(_ error: any Error) -> String {
        switch error {
        case let error as IOError: return String(cString: strerror(error.errnoCode))
        case let error as NIOConnectionError:
            if let first = error.connectionErrors.first { return reason(first.error) }
            return "cannot resolve host name '\(error.host)'"
        case is HTTPParserError: return "the response is not HTTP"
        default: return "\(error)"
        }
    }
}

/// Delivers the response or the error.
private final class ReplyHandler: ChannelInboundHandler {
    typealias InboundIn = NIOHTTPClientResponseFull

    private let answered: EventLoopPromise<HTTPClient.Reply>

    init(_ answered: EventLoopPromise<HTTPClient.Reply>) {
        self.answered = answered
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let response = unwrapInboundIn(data)
        answered.succeed(
            HTTPClient.Reply(
                status: Int(response.head.status.code),
                headers: response.head.headers.map { ($0.name, $0.value) },
                body: response.body.map { Array($0.readableBytesView) } ?? []
            )
        )
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        answered.fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        answered.fail(
            HTTPClient.Failure(description: "the connection closed before a response arrived", isRebuff: true)
        )
    }
}
