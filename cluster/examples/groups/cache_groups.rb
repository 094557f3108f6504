# frozen_string_literal: true

require 'securerandom'
require 'socket'
require 'timeout'

# Invalidates groups of keys in Rails.cache. See docs/groups.md.
module CacheGroups
  # Rails keeps about this much of a long key, and hashes the rest.
  PREFIX_BYTES_MAX = 170

  class << self
    # Returns the cached result of the block, unless one of the groups was invalidated since.
    def fetch(key, groups, **options)
      names = groups.map { |group| "group:#{group}" }
      found = Rails.cache.read_multi(key, *names)
      # The tokens must be from before the query.
      tokens = names.map { |name| found[name] || create_token(name) }
      return found[key][:value] if found.dig(key, :tokens) == tokens

      yield.tap { |value| Rails.cache.write(key, { tokens: tokens, value: value }, options) }
    end

    # Call it after the commit. Rails only logs a delete that fails.
    def invalidate(group)
      Rails.cache.delete("group:#{group}")
    end

    # Removes the keys that begin with the prefix, within the store's namespace. Raises unless they are gone.
    def flush_prefix(prefix)
      key = Rails.cache.send(:normalize_key, prefix, Rails.cache.options)
      raise ArgumentError, 'the prefix is empty or too long' if prefix.empty? || key.bytesize > PREFIX_BYTES_MAX

      _, server, *rest = Rails.application.config.cache_store.flatten
      login = rest.grep(Hash).first&.values_at(:username, :password)&.compact&.join(' ')
      connect(server) do |socket|
        ask(socket, "set login 0 0 #{login.bytesize}\r\n#{login}", 'STORED') if login.present?
        ask(socket, "flush_prefix #{key}", 'OK')
      end
    end

    private

    def create_token(name)
      token = SecureRandom.hex(8)
      Rails.cache.write(name, token, unless_exist: true, expires_in: nil) ? token : Rails.cache.read(name) || token
    end

    def connect(server, &block)
      host, port = server.split(':')
      Timeout.timeout(10) do
        server.start_with?('/') ? UNIXSocket.open(server, &block) : TCPSocket.open(host, port || 11_211, &block)
      end
    end

    def ask(socket, request, expected)
      socket.write("#{request}\r\n")
      reply = socket.gets&.chomp
      raise "could not flush: #{reply.inspect}" unless reply == expected
    end
  end
end
