# build-rpm unpacks the Debian package into the directories root and control, and defines the version.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w9.zstdio
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: henge
Version: %{henge_version}
Release: %{henge_revision}
Summary: memcached-compatible cache cluster
License: Apache-2.0 AND MIT AND ISC
Requires(post,preun,postun): systemd

%description
%include %{_topdir}/control/description

%install
cp -a %{_topdir}/root/. %{buildroot}
cd %{buildroot}/usr/share
mv zsh/vendor-completions zsh/site-functions
rm doc/henge/changelog*.gz doc/henge/copyright
install -D -m 644 -t licenses/henge doc/henge/LICENSE doc/henge/THIRD-PARTY.txt

%post
# rpm passes the number of versions that will be installed. The scripts expect the arguments of dpkg.
if [ "$1" -gt 1 ]; then set -- configure previous; else set -- configure ''; fi
%include %{_topdir}/control/postinst

%preun
[ "$1" -eq 0 ] || exit 0
# rpm has no purge that could remove these links later.
systemctl --quiet --no-reload disable \
    henge.target henge.service henge@.service henge-gateway.service henge-gateway@.service \
    henge-bridge@.service || true
set -- remove
%include %{_topdir}/control/prerm

%postun
[ "$1" -eq 0 ] || exit 0
set -- remove
%include %{_topdir}/control/postrm

%files
%dir /etc/henge
%config(noreplace) /etc/henge/henge.toml
/usr/bin/henge
/usr/lib/henge
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/henge.conf
/usr/lib/udev/rules.d/60-henge-host-clock.rules
/usr/share/bash-completion/completions/henge
/usr/share/fish/vendor_completions.d/henge.fish
/usr/share/zsh/site-functions/_henge
/usr/share/henge
%doc /usr/share/doc/henge
%doc /usr/share/man/man*/*
%license /usr/share/licenses/henge
