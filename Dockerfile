# Holdfast's command line, with its data folder in the volume /data. See docs/how-to/container.md.
ARG BASE=python:3.14-slim-bookworm

FROM $BASE AS build
COPY . /source
# The constraints lose their hashes, because pip would then demand one for the wheel too.
RUN sed -n 's/^\([a-z].*\) \\$/\1/p' /source/requirements/development.txt >/constraints.txt \
    && python3 -m venv /opt/holdfast \
    && /opt/holdfast/bin/pip install --quiet --no-cache-dir --constraint /constraints.txt /source

FROM $BASE
RUN apt-get update \
    && apt-get install --yes --no-install-recommends libnss-wrapper make openssh-client \
    && rm -rf /var/lib/apt/lists \
    && install -d -m 1777 /data
COPY --from=build /opt/holdfast /opt/holdfast
COPY docker/ssh.sh /usr/local/bin/ssh
# Any uid can create the data folder in the volume. Cluster files, ~/.ssh and the recovery key stay there too.
ENV PATH=/opt/holdfast/bin:$PATH HOME=/data HOLDFAST_DATA=/data/holdfast
VOLUME /data /tmp
WORKDIR /data
USER 65532:65532
ENTRYPOINT ["holdfast"]
CMD ["scheduler"]
